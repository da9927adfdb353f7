"""The answers of docs/OPERATING.md about accounts, reboots and new hosts, on machines that have followed GETTING-STARTED.md."""

import shlex

import pytest

from box import Box, wait_until
from operating import code
from test_getting_started import follow_getting_started, image, paste, reboot  # noqa: F401

# ruff: noqa: F811

CONFIG = "/etc/leasekeeper/agent.hcl"
CERTIFICATE = "openssl x509 -in /run/leasekeeper/out/tls.pem -noout"
USER = "v-approle-notes-..."


@pytest.fixture
def program(own_box, debs, paste):
    """Set the machine up, and return a command that logs in to the database as the application and prints its user."""
    own_box.box.install([debs.agent])
    command = follow_getting_started(paste)
    reboot(own_box.box)  # This ends the grace period and the rate limit of the page's rotation.
    return command


def test_program_moves_to_another_account(own_box, paste, program):
    box, task = own_box.box, "another account"
    box.put("/etc/systemd/system/myapp.service", f"[Service]\nType=oneshot\nUser=myapp\nExecStart={program.partition(' -- ')[2]}\n")
    paste("systemctl start myapp")
    old, as_web = paste(program, USER), program.replace("-u myapp", "-u web")
    paste(code(task, "useradd"))
    paste(as_web, "...permission denied...")
    paste(f"""sed -i '/user = "myapp"/a {code(task, "allow")}' {CONFIG}; leasekeeper reload""")
    paste(f"sed -i s/User=myapp/{code(task, 'User=')}/ /etc/systemd/system/myapp.service")
    paste(code(task, "systemctl"))
    paste(f"""sed -i '/user = "myapp"/d' {CONFIG}""")
    paste(code(task, "leasekeeper reload &&"))
    assert paste(as_web, USER) != old
    paste(program, "...permission denied...")
    paste(f"runuser -u myapp -- {CERTIFICATE}")
    paste(code(task, "userdel"))
    reboot(box)
    paste(f"systemctl start myapp; runuser -u web -- {CERTIFICATE}")


def test_expired_secret_id_is_found_by_relogin_and_replaced(own_box, paste, program):
    box, task = own_box.box, "secret ID has expired"
    paste("vault write auth/approle/role/notes secret_id_ttl=1s")
    paste(code(task, "id="))
    paste(code(task, "vault write"))
    # Vault deletes expired secret IDs once a minute, or on request.
    wait_until("the secret ID to expire", lambda: paste(
        "vault write -f auth/approle/tidy/secret-id >&2; vault list -format=yaml auth/approle/role/notes/secret-id").count("- ") == 1)
    paste("leasekeeper health", "ok")
    paste(code("before a reboot", "leasekeeper relogin"), f"...{code(task, 'invalid')}...")
    old = paste(program, USER)

    box.reboot()
    wait_until("the refused login", lambda: code(task, "invalid") in box.try_sh(
        "journalctl _SYSTEMD_INVOCATION_ID=$(systemctl show -P InvocationID leasekeeperd)").stdout)
    paste(code(task, "id="))
    assert paste(program, USER) != old
    paste(code("before a reboot", "leasekeeper relogin"))
    reboot(box)
    paste(program, USER)
    paste(f"runuser -u myapp -- {CERTIFICATE}")


def test_new_host_gets_its_own_credentials(own_box, debs, image, pair, paste, program):
    old_user = paste(program, USER)
    paste(code("add a host", "tar "))
    new = Box(image)
    try:
        new.wait_up()
        new.install([debs.agent])
        new.copy_in(pair.bao.program, "/usr/local/bin/vault")
        new.sh("base64 -d | tar -xP", paste("tar -cP ~/agent.tar ~/.vault-token /etc/vault-ca.pem /opt/myapp | base64"))
        script = paste("declare -p VAULT_ADDR VAULT_CACERT") + code("add a host", "useradd")
        new.sh(f"cd && timeout 120 bash -euo pipefail -c {shlex.quote(script)}")
        new_user = new.sh(f"bash -c {shlex.quote(program)}").strip()
        assert new_user.startswith("v-approle-notes-") and new_user != old_user.strip()
        show = f"runuser -u myapp -- {CERTIFICATE} -subject -serial"
        (subject, serial), (old_subject, old_serial) = new.sh(show).splitlines(), paste(show).splitlines()
        assert subject == old_subject and serial != old_serial
        new.sh("leasekeeper rotate db")
        wait_until("the new host's user to be dropped", lambda: new_user.partition("@")[0] not in pair.mariadb.users("notes"))
        assert paste(program, USER) == old_user
    finally:
        new.remove()
