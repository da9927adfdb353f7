"""The answers of docs/OPERATING.md about accounts, maintenance and hosts, on machines that have followed GETTING-STARTED.md."""

import json
import re
import shlex

import pytest

import plain_shell
from box import Box, wait_until
from connect_proxy import connect_proxy
from operating import code
from reader_box import DOC, follow_getting_started, image, paste, reboot  # noqa: F401

# ruff: noqa: F811

CONFIG = "/etc/leasekeeper/agent.hcl"
CERTIFICATE = "openssl x509 -in /run/leasekeeper/out/tls.pem -noout"
USER = "v-approle-notes-..."
RESTARTING_TEMPLATE = """template {
  destination = "/run/leasekeeper/out/db.json"
  group = "myapp"
  contents = <<EOF
{"user": {{toJSON (secret "database/creds/notes").Data.username}}}
EOF
  on_change { unit = "myapp.service"  action = "restart" }
}
"""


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
    store = code("replace the secret ID", "# systemd").partition("# Compose")[0]
    paste("vault write auth/approle/role/notes secret_id_ttl=1s")
    paste(store)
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
    paste(store)
    assert paste(program, USER) != old
    paste(code("before a reboot", "leasekeeper relogin"))
    reboot(box)
    paste(program, USER)
    paste(f"runuser -u myapp -- {CERTIFICATE}")


def test_only_this_hosts_encrypted_secret_id_is_destroyed(own_box, paste, program):
    """The second round starts with an ID that the answer has stored. At the end, the agent is retired."""
    task, role = "replace the secret ID", "auth/approle/role/notes"
    other_host = paste(f"vault write -f -field=secret_id_accessor {role}/secret-id")

    def accessors():
        return set(json.loads(paste(f"vault list -format=json {role}/secret-id")))

    for _ in range(2):
        old = paste(code(task, "tr "))
        assert accessors() == {other_host, old}
        paste(code(task, "# systemd").partition("# Compose")[0])
        assert paste(code(task, "tr ")) != old
        paste(code(task, "vault write").replace("ACCESSOR", old))
        paste(code(task, "leasekeeper relogin"))
        assert old not in accessors()
    reboot(own_box.box)

    user, last = paste(program, USER).partition("@")[0], paste(code(task, "tr "))
    own_box.box.sh(f"cat >>{CONFIG}", code("retire an agent", "on_stop") + "\n")
    assert code("retire an agent", "all leases") in paste(code("retire an agent", "# systemd").partition("# Compose")[0])
    wait_until("the user to be dropped", lambda: user not in own_box.mariadb.users("notes"))
    paste(code(task, "vault write").replace("ACCESSOR", last))
    assert accessors() == {other_host}


def test_new_host_gets_its_own_credentials(own_box, debs, image, pair, paste, program):
    old_user = paste(program, USER)
    paste("touch /etc/leasekeeper/secret-id /etc/leasekeeper/client.key\n" + code("add a host", "tar "))
    paste("stat -c %a agent.tar; tar -tf agent.tar | grep -cE 'secret-id|client.key' || true", "600\n0")
    new = Box(image)
    try:
        new.wait_up()
        new.install([debs.agent])
        new.copy_in(pair.bao.program, "/usr/local/bin/vault")
        new.sh("base64 -d | tar -xP", paste("tar -cP ~/agent.tar ~/.vault-token /etc/vault-ca.pem /opt/myapp | base64"))
        script = paste("declare -p VAULT_ADDR VAULT_CACERT") + code("add a host", "useradd")
        new.sh(f"cd && timeout 120 {plain_shell.command_line(script)}")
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


def test_stopped_service_stays_stopped_with_try_restart(own_box, paste, program):
    box, task, output = own_box.box, "stopped during maintenance", "/run/leasekeeper/out/db.json"

    def permit(verbs):
        rules = box.sh(f"cat {DOC}/examples/leasekeeper-hooks.rules").replace("nginx.service", "myapp.service")
        box.put("/etc/polkit-1/rules.d/leasekeeper-hooks.rules", re.sub(r"verbs = \[.*\]", verbs, rules))

    def has_current_user():
        text = box.try_sh("cat /run/myapp/db.json").stdout
        return text and json.loads(text)["user"] == paste(program, USER).partition("@")[0]

    box.put("/etc/systemd/system/myapp.service", "[Service]\nType=oneshot\nRemainAfterExit=yes\nUser=myapp\nRuntimeDirectory=myapp\n"
            f"ExecStart=cp {output} /run/myapp\n")
    verbs = code("restart my service", "verbs = ")
    permit(verbs)
    paste(f"""sed -i '/^secret "db"/a grace = "1s"  mint_burst = 10' {CONFIG}""")
    reboot(box)  # A reload does not refill the rate limit.
    box.sh(f"cat >>{CONFIG}", RESTARTING_TEMPLATE)
    paste("leasekeeper reload")
    wait_until("the hook to start the stopped service", has_current_user)

    permit(verbs.replace("]", ", " + code(task, '"try-') + "]"))
    paste(f"""sed -i 's/action = "restart"/{code(task, "action = ")}/' {CONFIG}""")
    paste(code(task, "leasekeeper reload"))
    old = paste(program, USER).partition("@")[0]
    paste("leasekeeper rotate db")
    wait_until("the hook to release the old user", lambda: old not in own_box.mariadb.users("notes"))
    assert not box.is_active("myapp")
    paste("leasekeeper health", "ok")

    paste(code(task, "systemctl start"))
    assert has_current_user()
    paste("leasekeeper rotate db")
    wait_until("the hook to restart the running service", has_current_user)


def test_backup_without_secrets_restores_the_agent(own_box, paste, program):
    task, old = "backup of the host", paste(program, USER)
    included = f"{code(task, '/etc/leasekeeper')} /etc/systemd/system/leasekeeperd.socket.d"
    paste(f"tar -cPf backup.tar {included}; systemctl stop leasekeeperd.socket leasekeeperd")
    paste(f"rm -r {included} {code(task, '/run')}/leasekeeper/* {code(task, '/etc/credstore')} /var/lib/systemd/credential.secret")
    paste("tar -xPf backup.tar")
    paste(code("add a host", "useradd").partition("agent.tar\n")[2])
    assert paste(program, USER) != old
    paste("runuser -u myapp -- leasekeeper get hello message", "Hello from Vault")
    paste(f"runuser -u myapp -- {CERTIFICATE}")


def test_agent_reaches_vault_through_the_proxy_of_a_drop_in(own_box, paste, program):
    old = paste(program, USER)
    with connect_proxy() as proxy:
        drop_in = code("open in a firewall", "[Service]").replace("http://proxy.example.org:3128", proxy.url)
        own_box.box.drop_in("leasekeeperd.service", drop_in.replace("VAULT_PROXY_ADDR", "HTTPS_PROXY"))
        paste("systemctl daemon-reload; systemctl restart leasekeeperd; leasekeeper rotate tls")
        assert not proxy.targets
        own_box.box.drop_in("leasekeeperd.service", drop_in)
        paste("systemctl daemon-reload; systemctl restart leasekeeperd")
        assert paste(program, USER) == old
        paste("leasekeeper rotate db")
        assert paste(program, USER) != old
        assert proxy.targets == {paste('printf %s "${VAULT_ADDR#https://}"')}
