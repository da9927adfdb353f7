"""Getting started on another site than its own: with a cert or jwt login, with PostgreSQL, and without systemd.

Every test runs with VAULT_FORMAT=json.
"""

import base64
import contextlib
import http.server
import itertools
import json
import os
import pathlib
import re
import subprocess
import threading
import time

import pytest
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding, rsa

import plain_shell
from manual import blocks_in, check_step, code_in, replace_all, section_of, tutorial_steps
from postgresql import PostgreSql, program
from servers import TOP, Process, openssl
from sites import with_refusal
from tutorial_host import prefix  # noqa: F401
from tutorial_reader import new_reader

pytestmark = pytest.mark.vault

NUMBERS = itertools.count()
PAGE, TUTORIAL = "docs/DEPLOYMENT.md", "docs/GETTING-STARTED.md"
IDENTITY, SECRET_ID = blocks_in(section_of(TUTORIAL, "an identity"))
HELLO = "leasekeeper get hello message"


@pytest.fixture
def reader(scratch, pair, prefix):  # noqa: F811
    with new_reader(scratch, pair, prefix, f"manual-other{next(NUMBERS)}") as reader:
        (reader.home / ".vault-token").write_text(reader.env.pop("VAULT_TOKEN"))
        reader.env["VAULT_FORMAT"] = "json"
        yield reader


def output_of(reader, script):
    done = reader.run(reader.localize(script))
    check_step(script, None, done)
    return done.stdout


def set_up_login(reader, commands, method):
    """Follow "Other login methods" and step 2. The commands run again without their first line, as on a second host."""
    trust = "".join(re.findall(r".*vault-ca\.pem.*\n", IDENTITY))
    assert trust.count("\n") == 2
    for script in commands, commands.partition("\n")[2]:
        assert code_in(section_of(PAGE, "Other login methods"), "[") in output_of(reader, trust + script)
    step, count = re.subn(r'method "approle".*?\n  }\n', method, section_of(TUTORIAL, "a KV secret"), flags=re.S)
    assert count == 1
    reader.env["VAULT_CACERT"] = str(reader.home / "etc/vault-ca.pem")
    reader.follow(tutorial_steps(step))


def issue(reader, stem, name):
    """Write STEM.pem and STEM.key, from the CA host-ca."""
    path, ca = reader.home / stem, reader.home / "host-ca"
    signed = ["-CA", f"{ca}.pem", "-CAkey", f"{ca}.key", "-addext", "basicConstraints=CA:FALSE"] if path != ca else []
    openssl("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", f"/CN={name}",
            "-keyout", f"{path}.key", "-out", f"{path}.pem", *signed)


def test_certificate_login_admits_only_the_listed_host_and_follows_a_renewal(reader):
    commands, method = blocks_in(section_of(PAGE, "A client certificate"))
    issue(reader, "host-ca", "Hosts")
    issue(reader, "host", "web1.example.org")
    set_up_login(reader, commands, method)

    again, installed = commands.partition("\n")[2], reader.home / "etc/host.pem"
    before = installed.read_text()
    issue(reader, "host", "stranger.example.org")
    assert "auth/cert/login" in reader.run(reader.localize(again)).stderr and installed.read_text() == before

    # Only the renewed certificate can log in.
    issue(reader, "host", "web2.example.org")
    output_of(reader, again.replace("web1", "web2") + "leasekeeper relogin")
    assert output_of(reader, HELLO) == "Hello from Vault"


def base64url(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


class Issuer(http.server.ThreadingHTTPServer):
    """An OIDC issuer on loopback."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200)
            self.send_header("Content-Type", "application/json")
            self.end_headers()
            self.wfile.write(json.dumps(self.server.documents[self.path]).encode())

    def __init__(self):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.url, self._key = f"http://127.0.0.1:{self.server_port}", rsa.generate_private_key(65537, 2048)
        modulus = base64url(self._key.public_key().public_numbers().n.to_bytes(256, "big"))
        self.documents = {"/.well-known/openid-configuration": {"issuer": self.url, "jwks_uri": f"{self.url}/keys"},
                          "/keys": {"keys": [{"kty": "RSA", "alg": "RS256", "e": "AQAB", "n": modulus}]}}

    def sign(self, subject, audience="vault"):
        now = int(time.time())
        claims = {"iss": self.url, "sub": subject, "aud": audience, "nbf": now - 5, "exp": now + 3600}
        text = ".".join(base64url(json.dumps(part).encode()) for part in ({"alg": "RS256"}, claims))
        return f"{text}.{base64url(self._key.sign(text.encode(), padding.PKCS1v15(), hashes.SHA256()))}"


@pytest.fixture
def issuer():
    with Issuer() as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server
        server.shutdown()


def test_jwt_login_admits_only_the_listed_subjects_and_keeps_the_file(reader, issuer):
    jwt = reader.home / "jwt"
    jwt.touch(0o600)
    jwt.write_text(issuer.sign("web1"))
    ours = {"https://issuer.example.org": issuer.url, "/run/issuer/jwt": jwt}
    commands, method = (replace_all(block, ours) for block in blocks_in(section_of(PAGE, "A JWT")))
    set_up_login(reader, commands, method)
    output_of(reader, "leasekeeper relogin")
    assert jwt.exists() and output_of(reader, HELLO) == "Hello from Vault"

    jwt.write_text(issuer.sign("web2"))
    assert "[notes]" in output_of(reader, commands.partition("\n")[2])
    jwt.write_text(issuer.sign("web1"))
    output_of(reader, "leasekeeper relogin")

    for other in issuer.sign("web3"), issuer.sign("web1", audience="other"):
        jwt.write_text(other)
        assert "auth/jwt/login" in reader.run(commands.partition("\n")[2]).stderr

    # A run from the top leaves the issuer of an existing mount alone.
    assert "already in use" in reader.run(commands.replace(issuer.url, f"{issuer.url}/other")).stderr
    assert reader.server.vault().read("auth/jwt/config")["data"]["oidc_discovery_url"] == issuer.url


@pytest.fixture
def postgresql(scratch):
    """The page's names would collide on the shared server."""
    server = PostgreSql(scratch, "postgresql-tutorial")
    server.start()
    yield server
    server.stop()


def test_postgresql_replaces_the_first_block_of_step_3(reader, postgresql):
    section = section_of("docs/POSTGRESQL.md", "Roles that can be dropped")
    roles, commands = blocks_in(section)
    _, add_secrets = blocks_in(section_of(TUTORIAL, "rotating database user"))
    reader.env["DB_PORT"] = str(postgresql.port)
    reader.follow(tutorial_steps(section_of(TUTORIAL, "an identity") + section_of(TUTORIAL, "a KV secret")))
    reader.env["VAULT_CACERT"] = str(reader.home / "etc/vault-ca.pem")

    psql = f'psql() {{ {program("psql")} -X -h {postgresql.folder} -p {postgresql.port} -U postgres "$@"; }}\n'
    local = {"db.example:5432": f"127.0.0.1:{postgresql.port}", "sslmode=require": "sslmode=disable"}
    output_of(reader, f"{psql}{roles}{code_in(section, 'vault secrets')}\n{replace_all(commands, local)}{add_secrets}")
    reader.follow(tutorial_steps(section_of(TUTORIAL, "Add a certificate")))
    fields = {"PGUSER": "db.username", "PGPASSWORD": "db.password", "PGHOST": "dbinfo.host", "PGPORT": "dbinfo.port",
              "PGDATABASE": "dbinfo.database"}
    variables = " ".join(f"-env {name}={field}" for name, field in fields.items())
    shown = output_of(reader, f"leasekeeper exec {variables} -- {program('psql')} -XAtc 'SELECT session_user, current_user'")
    assert re.fullmatch(r"v-approle-notes-\S+\|notes_owner\n", shown)


# Gives the commands their own /etc and /run, and the installation as /usr/local. The scratch directory keeps its path.
ISOLATE = """home=$1 top=$2 prefix=$3
mkdir "$home/upper" "$home/work" "$home/new-run"
mount -n -t overlay -o "lowerdir=/etc,upperdir=$home/upper,workdir=$home/work" overlay /etc
mount -n --bind "$prefix" /usr/local
mount -n -t tmpfs -o mode=0755 tmpfs "$home/new-run"
case $top in /run/*) mkdir -p "$home/new-run${top#/run}" && mount -n --bind "$top" "$home/new-run${top#/run}" ;; esac
mount -n --rbind "$home/new-run" /run
echo isolated
exec sleep infinity
"""


class BareHost:
    """A root shell with real accounts and the manual's own paths, in a mount namespace."""

    def __init__(self, reader, holder):
        self.home, self.agent = reader.home, None
        self.enter = ["nsenter", f"--target={holder.pid}", "--mount", f"--wd={reader.home}"]
        self.path = {"PATH": "/usr/local/bin:/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin"}
        self.env = {name: value for name, value in reader.env.items() if name not in ("RUNTIME_DIRECTORY", "LEASEKEEPER_SOCKET")}
        self.env["PATH"] = f"{reader.home}/bin:{self.path['PATH']}"

    def run(self, script):
        return subprocess.run([*self.enter, *plain_shell.arguments(script)], env=self.env, capture_output=True, text=True,
                              check=False, timeout=120)

    def sh(self, script, expected=None):
        done = self.run(script)
        check_step(script, expected, done)
        return done.stdout

    def supervise(self, script):
        """Start or restart the agent."""
        self.stop()
        self.agent = Process("agent", [*self.enter, "sh", "-c", script], self.home / "agent.log", self.path)
        self.agent.wait_for("the agent", lambda: self.run("leasekeeper health").returncode == 0, 60)

    def stop(self):
        assert not self.agent or self.agent.stop() == 0


@pytest.fixture
def bare_host(reader, scratch):
    if subprocess.run(["unshare", "--mount", "true"], check=False, capture_output=True).returncode:
        pytest.skip("needs a mount namespace")
    os.chmod(reader.prefix, 0o755)  # noqa: S103
    command = ["unshare", "--mount", "--propagation=private", "sh", "-ec", ISOLATE, "sh", reader.home, scratch.top, reader.prefix]
    with contextlib.ExitStack() as stack:
        holder = Process("namespace", command, reader.home / "namespace.log")
        stack.callback(holder.stop)
        holder.wait_for("the mounts", lambda: "isolated" in holder.log_text())
        host = BareHost(reader, holder)
        stack.callback(host.stop)
        yield host


@pytest.mark.root
def test_getting_started_on_a_host_without_systemd(bare_host, reader):
    section = section_of(PAGE, "without systemd")
    accounts, secret_id, start = blocks_in(section)
    bare_host.sh(accounts)
    bare_host.sh("gpasswd --delete leasekeeper leasekeeper-clients")  # The Debian package creates the user without this group.
    bare_host.sh(accounts)
    tutorial = replace_all(pathlib.Path(TOP, TUTORIAL).read_text(), {
        SECRET_ID: secret_id,
        'secret_id_file_path = "/run/credentials/leasekeeperd.service/secret-id"': code_in(section, "secret_id_file_path"),
        '"/run/leasekeeper/agent.sock" }': f'"/run/leasekeeper/agent.sock"  {code_in(section, "socket_group")} }}',
        "/opt/myapp": "/run/myapp"})
    for script, expected in tutorial_steps(tutorial):
        commands, restarts = re.subn(r"systemctl .*", "true", script)
        bare_host.sh(commands, expected)
        if restarts:
            bare_host.supervise(start)
    bare_host.sh(f"ps -o user:20= -p {bare_host.agent.pid}; leasekeeper health -strict", "leasekeeper")
    for path in "/etc/leasekeeper/secret-id", "/run/leasekeeper/state*/tokens.json":
        assert "Permission denied" in bare_host.run(f"test -s {path} && runuser -u myapp -- cat {path}").stderr

    # A refused command keeps the secret ID, with which the agent logs in after a reboot has emptied /run.
    assert "Code: 403" in bare_host.run(with_refusal(secret_id, reader.server.vault())).stderr
    bare_host.stop()
    bare_host.sh("rm -r /run/leasekeeper")
    bare_host.supervise(start)
    bare_host.sh(f"runuser -u myapp -- {HELLO}", "Hello from Vault")
