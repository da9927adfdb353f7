"""-check=live predicts a switch. Each setup has a program that runs under the reference agent, and then under Leasekeeper."""

import http.client
import json
import os
import ssl
import subprocess
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

import cases
import oracle
import pytest
from daemons import Agent, approle, ask
from live_check import parse_rows
from servers import free_port, openssl, wait_until

RESTART = "restart the program"


class Host:
    """The reference agent and Leasekeeper on one configuration, with the narrow policy that Vault Agent needs."""

    def __init__(self, stand, setup):
        self.stand, self.root, self.tag, self.port = stand, stand.vault, f"{stand.tag}switch", free_port()
        self.kv, self.remembered = f"{self.tag}/data/app", ""
        self.socket = Path(stand.scratch.folder(self.tag, os.geteuid(), 0o755), "proxy.sock")
        if "CREDS" in setup.config:
            stand.provision()
        self.root.write(f"sys/mounts/{self.tag}", {"type": "kv-v2"})
        cases.send(self.root, "POST", self.kv, {"data": {"p": "value"}})
        self.root.write(f"sys/policies/acl/{self.tag}", {"policy": self.expand(
            'path "KV" { capabilities = ["read"] }\npath "CREDS" { capabilities = ["read"] }\n' + setup.rule)})
        role = f"auth/{self.tag}/role/r"
        self.root.write(f"sys/auth/{self.tag}", {"type": "approle"})
        self.root.write(role, {"token_policies": self.tag, "role_id": "r"})
        self.own_token = self.root.write("auth/token/create", {"policies": [self.tag], "ttl": "1h"})["auth"]["client_token"]

        login = approle(lambda: "r", lambda: self.root.write(f"{role}/secret-id")["data"]["secret_id"],
                        keys=f'mount_path = "auth/{self.tag}"')
        login.block += f"\n{setup.sink}"
        self.reference = Agent(stand.scratch, stand.bao.address, stand.bao.ca_file, login=login, mode="agent",
                               program=stand.bao.program)
        self.reference.configure(self.expand(OUT + setup.config))
        self.ours = Agent(stand.scratch, stand.bao.address, mode="agent")
        self.ours.dir, self.ours.config_file = self.reference.dir, self.reference.config_file
        self.ours.env = {"RUNTIME_DIRECTORY": self.ours.run_dir, **setup.env}
        if setup.unit_has_token:
            self.reference.env["VAULT_TOKEN"] = self.ours.env["VAULT_TOKEN"] = self.own_token
        self.reference.before = self.ours.before = ["sh", "-c", 'umask 022; exec "$@"', "sh"]
        if "tls_cert_file" in setup.config:
            openssl("req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=agent", "-addext", "subjectAltName=IP:127.0.0.1",
                    "-keyout", str(self.ours.dir / "tls.key"), "-out", str(self.ours.dir / "tls.pem"))

    def expand(self, text):
        for word, value in {"KV": self.kv, "CREDS": self.stand.names.creds_path, "PORT": self.port, "SOCKET": self.socket}.items():
            text = text.replace(word, str(value))
        return text

    def read(self, name):
        return self.ours.read(name)

    def has_user(self, name):
        return (name,) in map(tuple, self.stand.mariadb.sql("SELECT User FROM mysql.user WHERE User LIKE 'v-%'"))

    def get(self, path="KV", token="", tls=False):
        """Return whether a request to the agent's port succeeds."""
        context = ssl.create_default_context(cadata=self.read("tls.pem")) if tls else None
        connection = (http.client.HTTPSConnection("127.0.0.1", self.port, context=context)
                      if tls else http.client.HTTPConnection("127.0.0.1", self.port))
        try:
            return ask(connection, "GET", self.expand(f"/v1/{path}"), headers={"X-Vault-Token": token} if token else {}).status == 200
        except (OSError, http.client.HTTPException):
            return False

    def switch(self):
        """Nobody renews the reference's token after it has stopped. Revoking the token saves the wait for its expiry."""
        self.reference.stop()
        self.root.write(f"sys/leases/revoke-prefix/auth/{self.tag}/login", {"sync": True})
        if user := self.read("db"):
            wait_until("the old database user to be dropped", lambda: not self.has_user(user))
        self.ours.start()


# The programs. Each returns whether it works.

def reads_file(host):
    return host.read("out") == "value"


def rereads_credentials(host):
    return host.has_user(host.read("db"))


def reads_credentials_once(host):
    host.remembered = host.remembered or host.read("db")
    return host.has_user(host.remembered)


def is_restarted_by_command(host):
    return host.has_user(host.read("in-use"))


def sends_sink_to_vault(host):
    return bool(host.read("sink")) and host.root.with_token(host.read("sink")).raw("GET", host.kv)[0] == 200


def sends_sink_to_proxy(host):
    return bool(host.read("sink")) and host.get(token=host.read("sink"))


def unwraps_sink(host):
    token = json.loads(host.read("sink") or "{}").get("token")
    if token and token != host.remembered:
        host.remembered = token
        host.own_token = host.root.with_token(token).write("sys/wrapping/unwrap")["data"]["token"]
    return bool(token) and host.root.with_token(host.own_token).raw("GET", host.kv)[0] == 200


def sends_own_token(host):
    return host.get(token=host.own_token)


def excludes_the_group(host):
    def connects(uid):
        return subprocess.run(["curl", "-sf", "--unix-socket", host.socket, f"http://localhost/v1/{host.kv}"], user=uid,
                              group=os.getegid(), extra_groups=[], capture_output=True, check=False, timeout=60).returncode == 0
    return connects(0) and not connects(host.stand.scratch.ids.app)


@dataclass
class Setup:
    program: Callable[[Host], bool]
    survives: bool
    status: int
    row: tuple[str, str]  # The name of a row, and a part of its text.
    config: str = ""
    sink: str = ""
    rule: str = ""
    env: dict[str, str] = field(default_factory=dict)
    unit_has_token: bool = False


def template(name, text, keys=""):
    return f'template {{\n destination = "@/{name}"\n contents = {json.dumps(text)}\n {keys}\n}}\n'


def listener(keys="tls_disable = true", address="127.0.0.1"):
    return f'listener "tcp" {{\n address = "{address}:PORT"\n {keys}\n}}\n'


def sink(name="sink", keys=""):
    return f'sink "file" {{\n {keys}\n config = {{ path = "@/{name}" }}\n}}\n'


OUT = template("out", '{{ (secret "KV").Data.data.p }}')
USER = '{{ (secret "CREDS").Data.username }}'
COMMAND = template("db", USER, 'command = "cp @/db @/in-use"')
AUTO, FORCE = "api_proxy { use_auto_auth_token = true }\n", 'api_proxy { use_auto_auth_token = "force" }\n'
TLS = 'tls_cert_file = "@/tls.pem"\n tls_key_file = "@/tls.key"'
METRICS = 'telemetry { prometheus_retention_time = "1h" }\n'
PROXY, PORT = 'proxy "api_proxy"', "listener 127.0.0.1:PORT"

SETUPS = {
    "kv-file": Setup(reads_file, True, 0, ("out", "identical")),
    "telemetry": Setup(reads_file, True, 0, ("out", "identical"), METRICS + listener('tls_disable = true\n role = "metrics_only"')),
    "command": Setup(is_restarted_by_command, True, 0, ("db", "its command would run"), COMMAND),
    "command-may-revoke": Setup(is_restarted_by_command, True, 0, ("leases", "renewed and revoked"), COMMAND,
                                rule='path "sys/leases/revoke" { capabilities = ["update"] }'),
    "command-with-token": Setup(is_restarted_by_command, False, 3, ("VAULT_TOKEN", "no longer inherit"),
                                COMMAND.replace("cp ", "printenv VAULT_TOKEN >/dev/null && cp "), unit_has_token=True),
    "token-without-command": Setup(reads_file, True, 0, ("out", "identical"), unit_has_token=True),
    "credentials-reread": Setup(rereads_credentials, True, 0, ("leases", "as with Vault Agent"), template("db", USER)),
    "credentials-read-once": Setup(reads_credentials_once, False, 0, ("db", RESTART), template("db", USER)),
    "sink": Setup(sends_sink_to_vault, False, 3, ("sink", "expires"), sink=sink()),
    "sink-unread": Setup(reads_file, True, 3, ("sink", "expires"), sink=sink()),
    "sink-wrapped": Setup(unwraps_sink, False, 3, ("sink", "expires"), FORCE + listener(), sink(keys='wrap_ttl = "1h"')),
    "sink-of-injector": Setup(reads_file, True, 0, ("out", "identical"), sink=sink(".vault-token"), env={"VAULT_CONFIG": "e30="}),
    "sink-through-injector": Setup(sends_sink_to_vault, False, 3, ("sink", "expires"), sink=sink(".vault-token") + sink(),
                                   env={"VAULT_CONFIG": "e30="}),
    "sink-to-proxy": Setup(sends_sink_to_proxy, True, 3, ("sink", "placeholder"), AUTO + listener(), sink()),
    "sink-past-proxy": Setup(sends_sink_to_vault, False, 3, ("sink", "placeholder"), AUTO + listener(), sink()),
    "proxy": Setup(Host.get, True, 3, (PROXY, "only to secrets engines"), FORCE + listener()),
    "proxy-sys-path": Setup(lambda host: host.get("sys/auth"), False, 3, (PROXY, "sys/"), FORCE + listener(),
                            rule='path "sys/auth" { capabilities = ["read"] }'),
    "proxy-own-token": Setup(sends_own_token, False, 3, (PROXY, "its own token"), AUTO + listener()),
    "cache-own-token": Setup(sends_own_token, False, 3, ("cache", "use_auto_auth_token"), "cache {}\n" + listener()),
    "bare-listener": Setup(sends_own_token, False, 3, ("listener", "use_auto_auth_token"), listener()),
    "listener-on-all-addresses": Setup(Host.get, False, 3, ("listener 0.0.0.0:PORT", "stay closed"),
                                       FORCE + listener(address="0.0.0.0")),
    "listener-with-tls": Setup(lambda host: host.get(tls=True), False, 3, (PORT, "stay closed"), FORCE + listener(TLS)),
    "socket-mode": Setup(excludes_the_group, True, 3, ('proxy "api_proxy"', "only to secrets engines"),
                         FORCE + 'listener "unix" {\n address = "SOCKET"\n tls_disable = true\n}\n'),
}


@pytest.mark.parametrize("name", [pytest.param(name, marks=[pytest.mark.root] if name == "socket-mode" else []) for name in SETUPS])
def test_verdict_matches_the_outcome(stand, name):
    setup = SETUPS[name]
    with oracle.closing_agents():
        host = Host(stand, setup)
        host.reference.start()
        host.reference.process.wait_for("the program to work", lambda: reads_file(host) and setup.program(host))

        run = host.ours.check("-check=live")
        rows, (row, text) = parse_rows(host.ours, run.stdout), setup.row
        assert setup.program(host), "the check harmed the program"

        host.switch()
        if setup.survives:
            host.ours.process.wait_for("the program to work again", lambda: setup.program(host))
        else:
            assert not setup.program(host)
            assert run.returncode != 0 or RESTART in run.stdout, f"the check gave no warning:\n{run.stdout}"
        assert run.returncode == setup.status and text in rows.get(host.expand(row), ""), run.stdout
