"""MIGRATING.md's commands switch a running vault-agent.service to Leasekeeper and back."""

import json
import re
import shlex
from pathlib import Path

import pytest
from box import TOP, wait_until
from stand import provision

UNIT = """[Service]
Type=notify
ExecStart=/usr/local/bin/vault agent -config=/etc/vault-agent.hcl
ExecReload=/bin/kill -HUP $MAINPID
KillSignal=SIGINT
"""
SANDBOX = """User=daemon
ProtectSystem=strict
ProtectHome=read-only
PrivateTmp=yes
PrivateDevices=yes
NoNewPrivileges=yes
ReadWritePaths=/run/app
"""
# The name sorts before that of the drop-in's directory, so it comes first in $RUNTIME_DIRECTORY in every version of systemd.
# Each stop of Vault Agent removes the directory, so such a unit keeps its secret ID elsewhere.
OWN_DIRECTORY = SANDBOX.replace("/run/app", "/run/app-login") + """RuntimeDirectory=app
RuntimeDirectoryMode=0750
"""
# The template's command restarts a unit that waits for the agent's own start.
APP = """[Unit]
After=vault-agent.service
[Service]
Type=oneshot
ExecStart=/bin/cp /run/app/db.env /run/app/in-use
"""


@pytest.mark.parametrize("sandbox", ["", SANDBOX, OWN_DIRECTORY], ids=["root", "sandboxed", "own-runtime-directory"])
def test_switch_and_way_back(own_box, debs, sandbox):
    box, names, bao = own_box.box, own_box.stand.names, own_box.bao
    own_box.provision()
    box.install([debs.agent])
    box.copy_in(str(Path(TOP, "build/vault/bin/vault").resolve()), "/usr/local/bin/vault")
    box.put("/etc/vault-ca.pem", Path(bao.ca_file).read_text())
    page = box.sh("cat /usr/share/doc/leasekeeper/MIGRATING.md")
    page = page.replace("auth/approle/role/app/secret-id", names.secret_id_path).replace("database/creds/app", names.creds_path)
    page = page.replace('"https://vault.example:8200"', f'"{bao.address}"  ca_cert = "/etc/vault-ca.pem"')
    login_dir = "/run/app-login" if sandbox == OWN_DIRECTORY else "/run/app"
    page = page.replace("/run/app/secret-id", f"{login_dir}/secret-id")
    if sandbox:
        page = page.replace("systemctl restart app", "cp /run/app/db.env /run/app/in-use")
    prelude, check, switch, back = re.findall(r"```sh\n(.*?)```", page, re.S)
    exports = f"export VAULT_ADDR={bao.address} VAULT_CACERT=/etc/vault-ca.pem VAULT_TOKEN={own_box.vault.token}\n"
    users = []

    def paste(script):
        return box.sh(f"timeout 120 bash -euo pipefail -c {shlex.quote(exports + prelude + script)}")

    def expect_new_credentials_from(program):
        def new_user():
            return set(re.findall(r"DB_USER=(\S+)\n", box.try_sh("cat /run/app/in-use").stdout)) - set(users)
        wait_until("the application to get new credentials", new_user)
        users.extend(new_user())
        assert users[-1] in own_box.stand.users()
        assert box.sh(f"cat /proc/{box.pid('vault-agent')}/comm").strip() == program
        box.sh(f"test ! -e {login_dir}/secret-id")

    box.put("/etc/vault-agent.hcl", re.search(r"```hcl\n(.*?)```", page, re.S)[1])
    box.put("/etc/app/role-id", provision.role_id(own_box.vault, names))
    box.put("/etc/systemd/system/vault-agent.service", UNIT + sandbox)
    box.put("/etc/systemd/system/app.service", APP)
    box.sh(f"install -d -o {'daemon' if sandbox else 'root'} {login_dir} && systemctl daemon-reload")
    paste("deliver && systemctl start vault-agent")
    expect_new_credentials_from("vault")

    assert "/run/app/db.env" in paste(check)
    if sandbox == OWN_DIRECTORY:
        box.sh("""echo 'state_dir = "/run/leasekeeper-vault-agent/state"' >>/etc/vault-agent.hcl""")
    assert names.creds_path in paste(switch)
    expect_new_credentials_from("leasekeeperd")
    assert "timed out" not in box.messages("-u vault-agent")
    (tokens,) = box.sh("find /run /dev/shm -name tokens.json").split()
    assert tokens.startswith("/run/leasekeeper-vault-agent/")
    assert box.sh(f"stat -c %a {Path(tokens).parent} /run/app").split() == ["700", "750" if sandbox == OWN_DIRECTORY else "755"]

    logins, versions = own_box.logins(), own_box.versions()
    box.sh("systemctl reload vault-agent")
    wait_until("the reload", lambda: "configuration reloaded" in box.messages("-u vault-agent"))
    box.sh("systemctl restart vault-agent")
    assert (own_box.logins(), own_box.versions()) == (logins, versions)
    assert json.loads(box.sh("leasekeeper status -json"))["pid"] == box.pid("vault-agent")
    box.sh("leasekeeper rotate /run/app/db.env")
    expect_new_credentials_from("leasekeeperd")

    paste(back)
    expect_new_credentials_from("vault")
    assert box.try_sh("leasekeeper status").returncode == 1
    assert box.sh("find /run /dev/shm -name tokens.json") == ""
