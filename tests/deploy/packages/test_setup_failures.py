"""The commands that set up an agent replace nothing that works if Vault refuses one of them, and succeed at the next attempt."""

import re

from manual import blocks_in, code_of, section_of
from reader_box import DOC, TUTORIAL_EXPORT, follow_getting_started, image, paste, reboot  # noqa: F401
from servers import free_port

# ruff: noqa: F811

PAGE = "docs/GETTING-STARTED.md"
CONFIG = "/etc/leasekeeper/agent.hcl"
SECRET_ID = "/etc/credstore.encrypted/leasekeeper.secret-id"
HELLO = "runuser -u myapp -- leasekeeper get hello message"


def test_refused_command_of_getting_started_keeps_the_identity_and_the_agent(own_box, debs, paste):
    box = own_box.box
    box.install([debs.agent])
    follow_getting_started(paste)
    role, secret_id = blocks_in(section_of(PAGE, "an identity"))
    role = role.replace("vault auth enable approle\n", "")
    apply = TUTORIAL_EXPORT + blocks_in(section_of(PAGE, "Add a certificate"))[-2]

    def state():
        return box.sh(f"cat /etc/leasekeeper/role-id {SECRET_ID}"), paste("vault policy read notes"), box.pid("leasekeeperd")

    before = state()
    for script, command in ((role, "write"), (role, "role-id"), (secret_id, ""), (apply, "")):
        paste.refused(script, command)
        assert state() == before
    box.sh(f"echo mistake >>{CONFIG}")
    assert paste.attempt(apply).returncode != 0 and state() == before
    box.sh(f"sed -i /^mistake/d {CONFIG}")

    for script in (role, secret_id, apply):
        paste(script)
    assert state()[0] != before[0] and state()[2] != before[2]
    reboot(box)
    paste(HELLO, "Hello from Vault")


def test_certificate_step_adds_no_root_to_an_existing_mount(own_box, debs, paste):
    box, step = own_box.box, blocks_in(section_of(PAGE, "Add a certificate"))[0]
    box.install([debs.agent])

    def authorities():
        return paste("vault list pki_int/issuers"), box.sh("cat ~/notes-ca.pem")

    paste.refused(step)
    assert "pki_int" not in paste("vault secrets list")
    paste(step)
    before = authorities()
    assert "already in use" in paste.attempt(step).stderr and authorities() == before
    paste(step.split("\n", 2)[2])
    assert authorities() == before


def test_example_stops_at_a_refusal_and_can_be_repeated(own_box, debs, paste):
    box, setup = own_box.box, code_of("docs/EXAMPLE.md", "(\n")
    without_provisioning = re.sub(r"vault print token(.*\\\n)*.*\n", "", setup)
    box.install(debs)
    box.sh(f"sed -i s/:8271/:{free_port()}/ {DOC}/examples/agent.hcl && echo earlier >/etc/leasekeeper/role-id")

    # `vault print token` sends no request, so the first refusal reaches provision.py.
    assert "403" in paste.attempt(setup, "export VAULT_TOKEN=unknown").stderr
    box.sh(f"rm {CONFIG}")
    paste.refused(setup, "role-id")
    assert box.sh(f"rm {CONFIG} && cat /etc/leasekeeper/role-id") == "earlier\n"
    paste.refused(without_provisioning, "secret-id")
    box.sh(f"rm {CONFIG} && test ! -e {SECRET_ID}")

    paste(without_provisioning)
    paste(code_of("docs/EXAMPLE.md", "systemctl enable --now leasekeeperd"))
    paste("runuser -u notes -- leasekeeper get db username", "v-approle-notes-...")


def test_instance_starts_only_with_both_credentials(own_box, debs, paste):
    box = own_box.box
    box.install([debs.agent])
    follow_getting_started(paste)
    create, start = blocks_in(section_of("docs/AGENT.md", "Instances"))
    paste("vault write auth/approle/role/web token_policies=notes token_period=1h")
    config = box.sh(f"cat {CONFIG}").partition('secret "db"')[0]
    config = re.sub(r"/(etc|run)/leasekeeper/", r"/\1/leasekeeper.d/web/", config).replace("leasekeeperd.s", "leasekeeperd@web.s")
    box.put("/var/tmp/web.hcl", config.replace('"myapp"', '"www-data"'))
    box.paste(create, 'editor() { cp /var/tmp/web.hcl "$1"; }')
    box.sh("cp /etc/leasekeeper/vault-ca.pem /etc/leasekeeper.d/web/")
    start = "export VAULT_FORMAT=json VAULT_CACERT=/etc/leasekeeper.d/web/vault-ca.pem\n" + start

    paste.refused(start)
    assert not box.is_active("leasekeeperd@web")
    assert "health: ok" in paste(start)
    credentials = "cat /etc/leasekeeper.d/web/role-id /etc/credstore.encrypted/leasekeeper.web.secret-id"
    before = box.sh(credentials)
    for command in ("role-id", "secret-id"):
        paste.refused(start, command)
        assert box.sh(credentials) == before
    paste(start)
    reboot(box)
    paste("runuser -u www-data -- leasekeeper -socket /run/leasekeeper.d/web/agent.sock get hello message", "Hello from Vault")
    paste(HELLO, "Hello from Vault")
