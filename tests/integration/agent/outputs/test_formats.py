"""Files of each format, of secrets on the real server, read back by the programs that they are written for."""

import ctypes
import glob
import http.server
import json
import os
import re
import shutil
import socketserver
import signal
import subprocess
import sys
import threading

import pytest
from daemons import policy_of, policy_text
from lease_support import make_database
from servers import TOP, is_vault, wait_until

CALM = {"default_ttl": "1h", "max_ttl": "24h"}
PRINTABLE = "".join(map(chr, range(0x20, 0x7f))) + " $HOME `id` \\n \\\\ '' \"\" ä€🔑"
LINES = f"first\n\n\tthird {PRINTABLE}\\\n\"last\"\n"


class Wall:
    """A KV engine of the test's own, and an agent that writes what is there into files."""

    def __init__(self, stand, version=2, namespace=""):
        self.stand, self.data = stand, "data/" if version == 2 else ""
        self.mount = f"{stand.names.prefix}wall{version}"
        top = f"{namespace}/" if namespace else ""
        self.inside = top + self.mount
        stand.vault.write(f"{top}sys/mounts/{self.mount}", {"type": "kv", "options": {"version": str(version)}})
        wait_until("the engine", lambda: stand.vault.raw("GET", f"{self.inside}/{self.data}none")[0] == 404)
        rules = policy_text(stand.names) + f'path "{self.inside}/*" {{ capabilities = ["read"] }}\n'
        stand.vault.call("PUT", f"sys/policies/acl/{stand.names.policy}", {"policy": rules})
        self.agent = stand.make_agent(refresh="1s")

    def put(self, path, data):
        """path: encoded."""
        self.stand.vault.write(f"{self.inside}/{self.data}{path}", {"data": data} if self.data else data)

    def add(self, name, path, *files, more=""):
        """files: (name, what stands in the block)."""
        blocks = "\n".join(f'  file "{self.agent.out}/{file}" {{ {inside} }}' for file, inside in files)
        self.agent.config.secrets += f"""
secret "{name}" {{
  path = "{path}"
  refresh = "1s"
  allow {{ user = "{self.stand.ids.app}" }}
  {more}
{blocks}
}}
"""

    def path(self, name):
        return os.path.join(self.agent.out, name)

    def read(self, name):
        with open(self.path(name), encoding="utf-8", newline="") as f:
            return f.read()


@pytest.fixture
def wall(stand):
    stand.provision(**CALM)
    return Wall(stand)


def run(*words, **more):
    done = subprocess.run(words, capture_output=True, check=False, timeout=60, **more)
    assert done.returncode == 0, done.stderr.decode(errors="replace")
    return done.stdout.decode()


def need(program):
    if not shutil.which(program):
        pytest.skip(f"{program} is not installed")


# --- secrets ---

@pytest.mark.quick
def test_values_are_read_back_as_they_are(wall):
    """sh and Python read the values back, and the raw format is unchanged."""
    wall.put("odd", {"plain": PRINTABLE, "lines": LINES})
    wall.add("odd", f"{wall.mount}/data/odd", ("odd.json", ""), ("odd.env", 'format = "env"'),
             ("odd.raw", 'format = "raw"  field = "lines"'))
    wall.agent.start()
    assert json.loads(wall.read("odd.json")) == {"plain": PRINTABLE, "lines": LINES}
    assert wall.read("odd.raw") == LINES
    said = run("sh", "-euc", f'. {wall.path("odd.env")}; export PLAIN LINES; exec "$0" -c "$1"', sys.executable,
               "import json, os; print(json.dumps([os.environ['PLAIN'], os.environ['LINES']]))",
               env={"LANG": "C.UTF-8", "PATH": "/usr/bin:/bin"})
    assert json.loads(said) == [PRINTABLE, LINES]


def test_jq_reads_the_json_format(wall):
    wall.put("odd", {"lines": LINES})
    wall.add("odd", f"{wall.mount}/data/odd", ("odd.json", ""))
    wall.agent.start()
    assert run("jq", "-j", ".lines", wall.path("odd.json")) == LINES


@pytest.mark.quick
def test_dotenv_keeps_the_old_file_while_a_value_would_be_misread(wall):
    def password():
        return run(f"{TOP}/build/clients/bin/python", "-c",
                   "import dotenv, sys; print(end=dotenv.dotenv_values(sys.argv[1])['PASSWORD'])", wall.path("app.env"))

    wall.put("app", {"password": "pa$sword1"})
    wall.add("app", f"{wall.mount}/data/app", ("app.env", 'format = "dotenv"'))
    wall.agent.start()
    wall.put("app", {"password": "pa${sword2}"})
    wall.agent.wait_log("the value of PASSWORD contains")
    assert (password(), wall.agent.status()["health"]["status"]) == ("pa$sword1", "degraded")
    assert "sword2" not in wall.agent.log()
    wall.put("app", {"password": "it's #3"})
    wait_until("the recovery", lambda: wall.agent.status()["health"]["status"] == "ok")
    assert password() == "it's #3"


def load_environment_file(path):
    """Return: the variables as systemd's own reader of EnvironmentFile= has them."""
    libraries = glob.glob("/usr/lib/*/systemd/libsystemd-shared-*.so") + glob.glob("/usr/lib/systemd/libsystemd-shared-*.so")
    if not libraries:
        pytest.skip("systemd is not installed")
    library, found = ctypes.CDLL(libraries[0]), ctypes.POINTER(ctypes.c_char_p)()
    assert library.load_env_file(None, path.encode(), ctypes.byref(found)) >= 0
    variables = []
    while found[len(variables)] is not None:
        variables.append(found[len(variables)])
    # A service gets no other.
    return [text.decode() for text in variables if library.env_assignment_is_valid(text) & 0xff]


def test_systemd_reads_values_as_they_are(wall):
    quoted = ' $HOME `id` "a\\nb" #\t'  # This one is written in single quotes.
    wall.put("odd", {"plain": PRINTABLE, "lines": LINES, "none": "", "quoted": quoted})
    wall.add("odd", f"{wall.mount}/data/odd", ("odd.env", 'format = "env"'))
    wall.agent.start()
    assert sorted(load_environment_file(wall.path("odd.env"))) == [f"LINES={LINES}", "NONE=", f"PLAIN={PRINTABLE}", f"QUOTED={quoted}"]
    assert f"QUOTED='{quoted}'\n" in wall.read("odd.env")


class Engine(socketserver.ThreadingUnixStreamServer):
    """What the docker command takes for an engine: it keeps the environment of the container that it is to make."""

    daemon_threads = True
    env = None


class EngineCall(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def _answer(self, status, body=b""):
        self.send_response(status)
        self.send_header("Api-Version", "1.41")
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_HEAD(self):
        self._answer(200)

    do_GET = do_HEAD

    def do_POST(self):
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        self.server.env = body["Env"]
        self._answer(500, b'{"message": "that was all"}')

    def log_message(self, *_):
        pass


@pytest.mark.quick
def test_docker_reads_its_own_format(wall, monkeypatch):
    monkeypatch.setenv("PATH", f"{os.environ['PATH']}:{TOP}/build/docker/usr/bin")
    need("docker")
    wall.put("odd", {"plain": PRINTABLE, "blanks": "  a b  ", "none": ""})
    wall.add("odd", f"{wall.mount}/data/odd", ("odd.env", 'format = "docker-env"'))
    wall.agent.start()
    with Engine(os.path.join(wall.stand.scratch.top, f"{wall.stand.tag}-engine"), EngineCall) as engine:
        threading.Thread(target=engine.serve_forever, daemon=True).start()
        subprocess.run(["docker", "-H", f"unix://{engine.server_address}", "run", "--env-file", wall.path("odd.env"), "x"],
                       capture_output=True, check=False, timeout=60, env={"HOME": "/nonexistent", "PATH": os.environ["PATH"]})
        engine.shutdown()
    assert sorted(engine.env) == sorted([f"PLAIN={PRINTABLE}", "BLANKS=  a b  ", "NONE="])


def test_what_docker_cannot_read_is_refused_by_name(wall):
    wall.put("odd", {"key": "a\nb"})
    wall.add("odd", f"{wall.mount}/data/odd", ("odd.env", 'format = "docker-env"'))
    wall.agent.start(ready=False)
    reasons = wall.agent.process.wait_for("the word of it", lambda: [
        line for line in wall.agent.process.log_text().splitlines() if "KEY contains a line break" in line])
    assert "docker" in reasons[0] and not os.path.exists(wall.path("odd.env"))


@pytest.mark.quick
def test_the_mariadb_client_logs_in_with_any_password(wall):
    """As a user whose password has each printable character."""
    user, password = f"{wall.stand.tag}-odd", PRINTABLE.replace("🔑", "")
    quoted = password.replace("\\", "\\\\").replace("'", "''")
    wall.stand.mariadb.sql(f"CREATE USER `{user}`@localhost IDENTIFIED BY '{quoted}'")
    wall.put("login", {"user": user, "password": password, "socket": wall.stand.mariadb.socket})
    wall.add("login", f"{wall.mount}/data/login", ("my.cnf", 'format = "my.cnf"'))
    wall.agent.start()
    assert run("mariadb", f"--defaults-file={wall.path('my.cnf')}", "-NBe", "SELECT CURRENT_USER()") == f"{user}@localhost\n"


# --- paths ---

@pytest.mark.quick
def test_a_version_is_the_one_that_is_named(wall):
    for number in (1, 2, 3):
        wall.put("app", {"number": str(number)})
    wall.add("second", f"{wall.mount}/data/app?version=2", ("second", 'format = "raw"  field = "number"'))
    wall.add("newest", f"{wall.mount}/app", ("newest", 'format = "raw"  field = "number"'))
    wall.agent.start()
    assert (wall.read("second"), wall.read("newest")) == ("2", "3")
    # Vault's own clients ask for them so.
    asked = [("GET", f"/v1/{wall.mount}/data/app{query}", None) for query in ("?version=2", "", "?version=1")]
    second, newest, first = wall.stand.app_peer.ask_all(wall.agent.socket, asked)
    assert [answer.json()["data"]["data"]["number"] for answer in (second, newest)] == ["2", "3"]
    assert first.status == 403


@pytest.mark.parametrize("version", [1, 2])
def test_any_name_can_stand_in_a_path(stand, version):
    """It is encoded once, on the way."""
    stand.provision(**CALM)
    wall = Wall(stand, version)
    wall.put("my%20app/%231%2050%25%20a%2Bb%26c%3F", {"name": "odd"})
    wall.put("a%2520b", {"name": "encoded"})
    wall.add("odd", f"{wall.mount}/my app/#1 50% a+b&c?", ("odd", 'format = "raw"  field = "name"'))
    wall.add("encoded", f"{wall.mount}/{wall.data}a%20b", ("encoded", 'format = "raw"  field = "name"'))
    wall.agent.start()
    assert (wall.read("odd"), wall.read("encoded")) == ("odd", "encoded")


@pytest.mark.skipif(is_vault(), reason="namespaces need Vault Enterprise")
def test_a_secret_has_a_namespace_of_its_own(stand):
    """With the one login: KV there, and a lease that is renewed and revoked there."""
    stand.provision(**CALM)
    team = f"{stand.names.prefix}team"
    stand.vault.write(f"sys/namespaces/{team}", {})
    wall = Wall(stand, namespace=team)
    creds, role = make_database(stand, team)
    wall.put("app", {"name": "inside"})
    wall.add("app", f"{wall.mount}/app", ("app", 'format = "raw"  field = "name"'), more=f'namespace = "{team}"')
    wall.add("login", creds, ("my.cnf", 'format = "my.cnf"'), more=f'namespace = "{team}/"')
    wall.agent.config.top_extra = 'on_stop = "revoke"'
    wall.agent.write_config()
    stand.vault.call("PUT", f"sys/policies/acl/{stand.names.policy}", {"policy": policy_of(wall.agent.config_file)})
    wall.agent.start()
    assert wall.read("app") == "inside"
    (user,) = stand.mariadb.users(role)
    first = {s["name"]: s for s in wall.agent.status()["secrets"]}["login"]
    wait_until("a renewal", lambda: any(s["name"] == "login" and s["expires_at"] > first["expires_at"]
                                        for s in wall.agent.status()["secrets"]))
    assert stand.mariadb.users(role) == {user} and wall.agent.versions()["login"] == first["version"]
    assert user in run("mariadb", f"--defaults-file={wall.path('my.cnf')}", f"--socket={stand.mariadb.socket}", "-NBe",
                       "SELECT CURRENT_USER()")
    assert wall.agent.stop() == 0
    assert not stand.mariadb.users(role)


@pytest.mark.parametrize("version", [1, 2])
def test_a_deleted_secret_goes_where_that_is_wanted(stand, version):
    stand.provision(**CALM)
    wall = Wall(stand, version)
    raw = 'format = "raw"  field = "name"'
    for name in ("kept", "removed"):
        wall.put(name, {"name": name})
        wall.add(name, f"{wall.mount}/{name}", (name, raw), more='on_delete = "remove"' if name == "removed" else "")
    wall.agent.start()
    for name in ("kept", "removed"):
        stand.vault.call("DELETE", f"{wall.mount}/{wall.data}{name}")
    wait_until("the file gone", lambda: not os.path.exists(wall.path("removed")))
    wait_until("the other one found deleted", lambda: any(
        "kept" in line and "failed" in line for line in wall.agent.process.log_text().splitlines()))
    assert wall.read("kept") == "kept"
    status = {s["name"]: s for s in wall.agent.status()["secrets"]}
    assert "deleted" in json.dumps(status["removed"]) or "nothing at this path" in json.dumps(status["removed"])


# --- certificates ---

def certificate(stand, name, more="", files=""):
    return f"""
certificate "{name}" {{
  path = "{stand.names.sign_path}"
  common_name = "notes.localhost"
  {more}
  allow {{ user = "{stand.ids.app}" }}
  {files}
}}
"""


@pytest.fixture
def keystore(stand):
    """An agent with a PKCS#12 file. Return: its path, and that of its password."""
    stand.provision(**CALM)
    agent = stand.make_agent()
    password = os.path.join(agent.conf, "password")
    with open(password, "w", encoding="ascii") as f:
        f.write("s3cret \"quoted\" \\ $x\n")
    stand.ids.give(password, stand.ids.agent, 0o400)
    path = os.path.join(agent.out, "tls.p12")
    agent.config.tls_extra = f'file "{path}" {{ format = "pkcs12"  password_file = "{password}" }}'
    agent.start()
    return path, password


@pytest.mark.quick
def test_openssl_opens_the_pkcs12_file(stand, keystore):
    path, password = keystore
    certificates = run("openssl", "pkcs12", "-in", path, "-passin", f"file:{password}", "-nokeys")
    data = stand.secret("tls")["data"]
    assert data["certificate"].strip() in certificates and data["ca_chain"][0].strip() in certificates
    assert run("openssl", "pkcs12", "-in", path, "-passin", f"file:{password}", "-nocerts", "-nodes").count("PRIVATE KEY") == 2


def test_a_reload_changes_the_alias_of_the_pkcs12_file(stand, keystore):
    path, password = keystore

    def aliases():
        text = run("openssl", "pkcs12", "-in", path, "-passin", f"file:{password}", "-nodes")
        return [line.split()[1] for line in text.splitlines() if "friendlyName:" in line]

    assert aliases() == ["leasekeeper"] * 2
    stand.agent.edit('format = "pkcs12"', 'format = "pkcs12"  alias = "user"')
    stand.agent.process.popen.send_signal(signal.SIGHUP)
    wait_until("the new alias", lambda: aliases() == ["user"] * 2)


def test_java_opens_the_pkcs12_file(stand, keystore):
    need("keytool")
    path, password = keystore
    said = run("keytool", "-list", "-v", "-keystore", path, "-storepass:file", password)
    assert "Entry type: PrivateKeyEntry" in said and "Alias name: leasekeeper" in said
    assert "Certificate chain length: 3" in said


def test_a_restart_leaves_the_pkcs12_file_alone(stand, keystore):
    path, _ = keystore
    before = os.stat(path).st_ino
    stand.agent.stop()
    stand.agent.launch()
    stand.agent.wait_ready()
    assert os.stat(path).st_ino == before


@pytest.mark.quick
def test_certificates_say_what_is_configured(stand):
    """By both ways, sign and issue."""
    stand.provision(**CALM)
    role = stand.vault.read(f"{stand.names.pki_mount}/roles/notes")["data"]
    stand.vault.write(f"{stand.names.pki_mount}/roles/notes", {**role, "allowed_other_sans": ["1.3.6.1.4.1.311.20.2.3;UTF8:*"]})
    more = """exclude_cn_from_sans = true
  remove_root = true
  other_sans = ["1.3.6.1.4.1.311.20.2.3;UTF8:notes@example"]"""
    text = certificate(stand, "odd", more) + certificate(stand, "made", more).replace(stand.names.sign_path, stand.names.issue_path)
    stand.start_agent(secrets=text, mint_burst=12)
    for name in ("odd", "made"):
        data = stand.secret(name)["data"]
        said = run("openssl", "x509", "-noout", "-text", input=data["certificate"].encode())
        assert re.search(r"othername: ?UPN:+ ?notes@example", said, re.I) and "DNS:" not in said, said
        assert len(data["ca_chain"]) == len(stand.secret("tls")["data"]["ca_chain"]) - 1 == 1
        assert data["issuing_ca"].strip() == data["ca_chain"][0].strip()
