"""What the Kubernetes and Nomad tests share inside sandbox.sh: DNS, a CA, Vault and the database."""

import contextlib
import http.client
import itertools
import os
import re
import socket
import subprocess
import textwrap
from pathlib import Path

import pytest

TOP = Path(__file__).resolve().parents[2]

from daemons import policy_of, schema
from load import Client, Load
from programs import bao_program
from revocations import assert_token_was_revoked
from servers import Failed, OpenBao, Process, Scratch, new_database, openssl, wait_until, write_private
import provision

NODE = "10.77.0.1"
VAULT_NAMES = ("vault.vault.svc", "vault.service.consul")
DATABASE_NAME = "db.database.svc"
TOKEN = r"hvs\.[A-Za-z0-9_-]{24}|\bs\.[A-Za-z0-9]{24}"


def run(*command, stdin=None, env=None):
    """Return the command's output, or raise Failed with its error output."""
    done = subprocess.run([str(word) for word in command], input=stdin, env=env, capture_output=True, text=True, check=False,
                          timeout=300)
    if done.returncode:
        raise Failed(f"{' '.join(map(str, command))} exited with {done.returncode}: {done.stdout[-1000:]}{done.stderr[-2000:]}")
    return done.stdout


def start(*command):
    """Start a server, which runs until the sandbox ends."""
    name = command[0]
    return Process(name, [str(word) for word in command], os.path.join(os.environ["LOGS"], f"{name}.log"))


def replace_once(text, old, new):
    assert text.count(old) == 1, f"the shipped file no longer has exactly one {old!r}"
    return text.replace(old, new)


def complaints(log):
    """Return the warnings and errors in a daemon's log."""
    return [line for line in log.splitlines() if re.match(r"\S+ (warn|error) ", line)]


def files_with_a_token(directories):
    found = subprocess.run(["grep", "-rlE", TOKEN, *directories], capture_output=True, text=True, check=False)
    assert found.returncode in (0, 1), found.stderr
    return found.stdout.splitlines()


def check_isolation():
    interfaces = {name for _, name in socket.if_nameindex()}
    if "node0" not in interfaces or run("ip", "route", "show", "default") or not os.statvfs("/proc/sys/kernel").f_flag & os.ST_RDONLY:
        pytest.exit("these tests must run inside sandbox.sh; use make test-kubernetes or make test-nomad", 1)


class Authority:
    """The CA of Vault's and the Kubernetes API server's certificates."""

    KEY = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2")

    def __init__(self, directory):
        self.file, self._key = f"{directory}/ca.pem", f"{directory}/ca.key"
        openssl("req", "-x509", *self.KEY, "-subj", "/CN=Leasekeeper test CA", "-keyout", self._key, "-out", self.file)
        self.pem = Path(self.file).read_text(encoding="ascii")

    def issue(self, stem, subject, *names):
        """Return the paths of the new certificate and its key."""
        alternative = ["-addext", f"subjectAltName={','.join(names)}"] if names else []
        openssl("req", "-x509", *self.KEY, "-CA", self.file, "-CAkey", self._key, "-subj", subject, "-keyout", f"{stem}.key",
                "-out", f"{stem}.pem", "-addext", "basicConstraints=CA:FALSE", *alternative)
        return f"{stem}.pem", f"{stem}.key"


class VaultServer(OpenBao):
    """A server at the names and the port that the shipped files use."""

    def __init__(self, scratch, authority):
        self.authority = authority
        super().__init__(scratch)
        self.address, self.ca_file = f"https://{NODE}:8200", authority.file
        self.log = os.path.join(os.environ["LOGS"], "vault.log")

    def _make_certificates(self):
        for path in self.authority.issue(f"{self.folder}/tls", "/CN=vault", f"IP:{NODE}", *(f"DNS:{name}" for name in VAULT_NAMES)):
            self.ids.give(path, self.uid, 0o600)

    def _write_config(self):
        path = f"{self.folder}/server.hcl"
        write_private(path, f"""
storage "inmem" {{}}
listener "tcp" {{
  address = "{NODE}:8200"
  tls_cert_file = "{self.folder}/tls.pem"
  tls_key_file = "{self.folder}/tls.key"
}}
{self._product_config(self.audit_log)}
""")
        self.ids.give(path, self.uid, 0o600)


class Backends:
    def __init__(self):
        self.scratch = Scratch("leasekeeper")
        self.authority = Authority(self.scratch.folder("ca", 0, 0o755))
        names = [name + suffix for name in (*VAULT_NAMES, DATABASE_NAME) for suffix in ("", ".cluster.local")]
        start("dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--local=/#/",
              f"--host-record={','.join(names)},{NODE}")
        self.database = new_database(self.scratch)
        certificate, key = self.authority.issue(f"{self.database.folder}/tls", "/CN=db", f"DNS:{DATABASE_NAME}")
        self.scratch.ids.give(key, self.database.uid, 0o600)
        self.database.options = [f"--bind-address={NODE}", f"--ssl-cert={certificate}", f"--ssl-key={key}"]
        self.database.start()
        self.server = VaultServer(self.scratch, self.authority)
        self.server.start()
        self.vault = self.server.vault()

    def provision(self, agent_config):
        """Set Vault up with the policy that `leasekeeperd policy` prints for this configuration."""
        path = f"{self.scratch.root}/agent.hcl"
        write_private(path, agent_config)
        dbinfo = {"host": DATABASE_NAME, "port": self.database.port, "database": "notes", "ca_cert": self.authority.pem}
        settings = provision.Settings(default_ttl="1h", max_ttl="24h", connection=self.database.connection, dbinfo=dbinfo)
        provision.provision(self.vault, provision.Names(), settings, self.database.sql, schema(), policy_of(path))

    def run_documented_commands(self, text):
        """Run the vault commands in a shipped file's first comment."""
        comment = re.match(r"(#.*\n)+", text)[0]
        script = textwrap.dedent("\n".join(re.findall(r"^#(   .*)$", comment, re.M))).replace("\\\n", "")
        commands = [line for line in script.splitlines() if re.search(r"(^|\| +)vault ", line)]
        run("sh", "-ec", "\n".join(['vault() { "$0" "$@"; }', *commands]), bao_program(),
            env={**os.environ, "VAULT_ADDR": self.server.address, "VAULT_CACERT": self.authority.file,
                 "VAULT_TOKEN": self.vault.token})

    def users(self):
        """Return the database users that Vault created and has not dropped."""
        return {row[0] for row in self.database.sql("SELECT User FROM mysql.user WHERE User LIKE 'v-%'")}

    def tokens(self):
        """Return the valid tokens, except the root token, by accessor."""
        found = {}
        for accessor in self.vault.call("LIST", "auth/token/accessors")["data"]["keys"]:
            try:
                found[accessor] = self.vault.write("auth/token/lookup-accessor", {"accessor": accessor})["data"]
            except provision.VaultError as error:
                if error.status not in (400, 403):  # it was revoked after the listing
                    raise
        return {accessor: token for accessor, token in found.items() if token["policies"] != ["root"]}

    def credentials(self):
        return self.users(), set(self.tokens())

    def logins(self):
        """Return the number of successful logins so far."""
        return sum(entry["type"] == "response" and entry["request"]["path"].endswith("/login") and "auth" in entry.get("response", {})
                   for entry in self.server.audit_entries())

    def wait_until_revoked(self, users, tokens, seconds):
        """For tokens with a short TTL, which would also disappear by themselves and take their users with them."""
        wait_until("the tokens and their users to be gone", lambda: not users & self.users() and not tokens & set(self.tokens()),
                   seconds, 1)
        for accessor in tokens:
            assert_token_was_revoked(self.server, accessor)

    def wait_until_nothing_is_left(self):
        """The TTLs are an hour, so whatever disappears in this time was revoked."""
        try:
            wait_until("all database users and tokens to be revoked", lambda: self.credentials() == (set(), set()), 20, 0.3)
        except Failed as error:
            raise Failed(f"{error}; left: {self.credentials()}") from None


class Balancer:
    """Connects twice to each of addresses() in turn, so that every instance gets writes and reads."""

    def __init__(self, addresses):
        self._addresses, self._turns = addresses, itertools.count()

    def connection(self, _tls, timeout):
        addresses = self._addresses()
        assert addresses, "no instance is available"
        return http.client.HTTPConnection(*addresses[next(self._turns) // 2 % len(addresses)], timeout=timeout)


def request(address, host):
    """Return the status of one read, or 0 if there was no response."""
    return Client(Balancer(lambda: [address]), "probe", host=host).note("").status


@contextlib.contextmanager
def traffic(addresses, host):
    """Send requests before, during and after the block. None may fail or be slow."""
    with Load(clients=[Client(Balancer(addresses), "traffic", host=host)], pause=0.025) as load:
        load.wait_enough(40)
        yield
        load.wait_enough(load.requests + 40)
    load.check_requests()


@pytest.fixture(scope="session")
def backends():
    check_isolation()
    servers = Backends()
    yield servers
    servers.server.stop()
    servers.database.stop()
    servers.scratch.remove()
