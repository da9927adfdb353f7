"""The upgrade page's commands make a secret ID that was stored with a TPM independent of it. The TPM is swtpm, on a UNIX socket."""

import pytest

from box import INSTALL, derive_image, wait_until
from instance import Instance
from manual import blocks_in, section_of

STORE = "/etc/credstore.encrypted"
FILES = [f"{STORE}/leasekeeper.secret-id", f"{STORE}/leasekeeper.web.secret-id"]
# The kernel's resource manager would free the sessions that systemd-creds leaves in the TPM.
TPM = """export SYSTEMD_TPM2_DEVICE=swtpm:path=/run/tpm/socket TPM2TOOLS_TCTI=swtpm:path=/run/tpm/socket
systemd-creds() { tpm2_flushcontext -t && tpm2_flushcontext -l && command systemd-creds "$@"; }"""


@pytest.fixture
def image(image):
    return derive_image(image, f"apt-get update -qq; {INSTALL} swtpm tpm2-tools libtss2-tcti-swtpm0")


def test_secret_id_that_is_stored_again_survives_a_secure_boot_update(own_box, debs):
    box, lost = own_box.box, f"{STORE}/leasekeeper.lost.secret-id"
    (store_again,) = blocks_in(section_of("docs/UPGRADING.md", "If you followed the manual of 1.3.0"))
    box.install(debs)
    own_box.provision()
    own_box.configure()
    web = Instance(own_box, "web")
    box.sh("systemd-run -p RuntimeDirectory=tpm swtpm socket --tpm2 --tpmstate dir=/run/tpm --flags not-need-init,startup-clear "
           "--server type=unixio,path=/run/tpm/socket --ctrl type=unixio,path=/run/tpm/socket.ctrl")
    wait_until("the TPM", lambda: box.try_paste("tpm2_pcrread sha256:7", TPM).returncode == 0)

    def read(file):
        return box.try_paste(f"systemd-creds decrypt --name=secret-id {file}", TPM).stdout

    def store_with_tpm(file, secret_id):
        box.paste(f"printf %s {secret_id} | systemd-creds encrypt --with-key=host+tpm2 --name=secret-id - {file}", TPM)
        assert read(file) == secret_id

    def update_secure_boot():
        """The firmware measures its Secure Boot lists into PCR 7."""
        box.paste(f"tpm2_pcrextend 7:sha256={'1' * 64}", TPM)

    store_with_tpm(lost, "lost")
    update_secure_boot()
    assert read(lost) == ""
    unreadable, secret_ids = box.sh(f"cat {lost}"), [read(file) for file in FILES]
    for file, secret_id in zip(FILES, secret_ids, strict=True):
        store_with_tpm(file, secret_id)

    for _ in range(2):
        assert box.try_paste(store_again, TPM).stdout.splitlines() == [f"stored {file}" for file in FILES]
    update_secure_boot()
    assert [read(file) for file in FILES] == secret_ids and box.sh(f"cat {lost}") == unreadable
    box.sh(f"timeout 120 systemctl start leasekeeperd {web.unit}")
    assert box.sh("runuser -u notes -- leasekeeper get db username").strip() in own_box.stand.users()
    web.assert_serves_its_own_lease()
