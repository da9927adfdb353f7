"""MIGRATING.md's commands switch a running vault-agent.service to Leasekeeper and back."""

import json
import re
from pathlib import Path

import pytest
from box import TOP, wait_until
from manual import replace_all
from plain_shell import command_line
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


class Host:
    """A host whose unit runs Vault Agent with the page's example. Any unit but vault-agent logs in with a token file."""

    def __init__(self, deployment, sandbox, unit):
        self.deployment, self.box, self.unit, self.users = deployment, deployment.box, unit, []
        self.config, self.drop_in = f"/etc/{unit}.hcl", f"/etc/systemd/system/{unit}.service.d/switch.conf"
        self.login_dir = "/run/app-login" if sandbox == OWN_DIRECTORY else "/run/app"
        self.has_approle = unit == "vault-agent"
        box, names, bao = self.box, deployment.stand.names, deployment.bao
        page = replace_all(box.sh("cat /usr/share/doc/leasekeeper/MIGRATING.md"), {
            "auth/approle/role/app/secret-id": names.secret_id_path, "database/creds/app": names.creds_path,
            '"https://vault.example:8200"': f'"{bao.address}"  ca_cert = "/etc/vault-ca.pem"',
            "/run/app/secret-id": f"{self.login_dir}/secret-id", "unit=vault-agent": f"unit={unit}",
            "config=/etc/vault-agent.hcl": f"config={self.config}"})
        if sandbox:
            page = page.replace("systemctl restart app", "cp /run/app/db.env /run/app/in-use")
        if self.has_approle:
            box.put("/etc/app/role-id", provision.role_id(deployment.vault, names))
        else:
            page = re.sub(r'method "approle" .*', 'method "token_file" { config { token_file_path = "/etc/app/token" } }', page)
            page = page.replace("deliver && ", "")
            token = deployment.vault.write("auth/token/create", {"policies": [names.policy], "period": "1h"})["auth"]["client_token"]
            box.put("/etc/app/token", token, "0600", "daemon:root")
        self.prelude, self.check, self.write_drop_in, self.switch, self.back = re.findall(r"```sh\n(.*?)```", page, re.S)

        box.copy_in(str(Path(TOP, "build/vault/bin/vault").resolve()), "/usr/local/bin/vault")
        box.put("/etc/vault-ca.pem", Path(bao.ca_file).read_text())
        box.put(self.config, re.search(r"```hcl\n(.*?)```", page, re.S)[1])
        box.put(f"/etc/systemd/system/{unit}.service", UNIT.replace("/etc/vault-agent.hcl", self.config) + sandbox)
        box.put("/etc/systemd/system/app.service", APP)
        box.sh(f"install -d -o {'daemon' if sandbox else 'root'} {self.login_dir} && systemctl daemon-reload")
        self.paste(f"{'deliver && ' if self.has_approle else ''}systemctl start {unit}")

    def command(self, script, token):
        exports = f"export VAULT_ADDR={self.deployment.bao.address} VAULT_CACERT=/etc/vault-ca.pem VAULT_TOKEN={token}"
        return "timeout 120 " + command_line(script, f"{exports} VAULT_FORMAT=json")

    def paste(self, script):
        return self.box.sh(self.command(self.prelude + script, self.deployment.vault.token))

    def expect_no_change_from(self, script):
        """Run a script that must fail. Vault refuses its token."""
        def state():
            return self.box.pid(self.unit), self.box.try_sh(f"cat {self.drop_in}; find /run -name tokens.json").stdout
        before, done = state(), self.box.try_sh(self.command(script, "refused"))
        assert done.returncode != 0 and state() == before, done

    def exists(self, user):
        return bool(self.deployment.stand.mariadb.sql(f"SELECT 1 FROM mysql.user WHERE User = '{user}'"))

    def expect_new_credentials_from(self, program):
        def new_user():
            return set(re.findall(r"DB_USER=(\S+)\n", self.box.try_sh("cat /run/app/in-use").stdout)) - set(self.users)
        wait_until("the application to get new credentials", new_user)
        self.users.extend(new_user())
        assert self.exists(self.users[-1])
        assert self.box.sh(f"cat /proc/{self.box.pid(self.unit)}/comm").strip() == program
        self.box.sh(f"test ! -e {self.login_dir}/secret-id")


@pytest.mark.parametrize("sandbox, unit", [("", "vault-agent"), (SANDBOX, "app-secrets"), (OWN_DIRECTORY, "vault-agent")],
                         ids=["root", "sandboxed-second-site", "own-runtime-directory"])
def test_switch_and_way_back(own_box, debs, sandbox, unit):
    box = own_box.box
    own_box.provision()
    box.install([debs.agent])
    host = Host(own_box, sandbox, unit)
    host.expect_new_credentials_from("vault")

    if sandbox != OWN_DIRECTORY:  # Every user can read the file, so the switch would close it. The operator does that first.
        differs = box.try_sh(host.command(host.prelude + host.check, own_box.vault.token))
        assert differs.returncode == 3 and "other users lose access" in differs.stdout
        box.sh(f"""sed -i '/destination/a perms = "0600"' {host.config} && chmod 0600 /run/app/db.env""")
    assert "/run/app/db.env" in host.paste(host.check)
    host.paste(host.write_drop_in)
    host.expect_no_change_from(host.write_drop_in)  # A new shell lacks the variables.
    if host.has_approle:
        host.expect_no_change_from(host.prelude + host.switch)
    assert "switch.conf" in host.paste(host.switch)
    host.expect_new_credentials_from("leasekeeperd")
    assert own_box.stand.names.creds_path in host.paste("leasekeeper status")
    assert host.exists(host.users[0])  # Vault Agent's user is left to expire.
    assert "timed out" not in box.messages(f"-u {unit}")
    (tokens,) = box.sh("find /run /dev/shm -name tokens.json").split()
    assert tokens.startswith(f"/run/leasekeeper-{unit}/")
    assert box.sh(f"stat -c %a {Path(tokens).parent} /run/app").split() == ["700", "750" if sandbox == OWN_DIRECTORY else "755"]

    logins, versions = own_box.logins(), own_box.versions()
    box.sh(f"systemctl reload {unit}")
    wait_until("the reload", lambda: "configuration reloaded" in box.messages(f"-u {unit}"))
    box.sh(f"systemctl restart {unit}")
    assert (own_box.logins(), own_box.versions()) == (logins, versions)
    assert json.loads(box.sh("leasekeeper status -json"))["pid"] == box.pid(unit)
    box.sh("leasekeeper rotate /run/app/db.env")
    host.expect_new_credentials_from("leasekeeperd")

    host.expect_no_change_from(host.back)
    if host.has_approle:
        host.expect_no_change_from(host.prelude + host.back)
    assert re.search(r"Main PID: \d+ \(vault\)", host.paste(host.back))
    host.expect_new_credentials_from("vault")
    assert box.try_sh("leasekeeper status").returncode == 1
    assert box.sh("find /run /dev/shm -name tokens.json") == ""
