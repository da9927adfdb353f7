"""Runs the cases of tests/data/templates on real servers: what an agent makes of each, beside what is expected."""

import base64
import concurrent.futures
import json
import os
import re
import signal
import stat
import subprocess
import time

import oracle
from daemons import Agent
from servers import TOP


CORPUS = os.path.join(TOP, "tests", "data", "templates")
SIDE_BY_SIDE = 12
DEADLINE_S = 60
TEMPLATE_CONFIG = "template_config {\n  exit_on_retry_failure = true\n}"
PEM = "(-----BEGIN [A-Z ]+-----.+?-----END [A-Z ]+-----)"  # whatever its line ends were made to
SHAPES = {
    "cert": r"-----BEGIN CERTIFICATE-----\n[A-Za-z0-9+/=\n]+-----END CERTIFICATE-----",
    "ca": r"-----BEGIN CERTIFICATE-----\n[A-Za-z0-9+/=\n]+-----END CERTIFICATE-----",
    "key": r"-----BEGIN (?:EC |RSA )?PRIVATE KEY-----\n[A-Za-z0-9+/=\n]+-----END (?:EC |RSA )?PRIVATE KEY-----",
    "serial": r"[0-9a-f]{2}(?::[0-9a-f]{2})+",
    "user": r"[A-Za-z0-9_-]+",
    "pass": r"[A-Za-z0-9-]{20}",
    "lease": r"[a-z]+/[A-Za-z0-9/_-]+",
    "number": r"[0-9]+",
    "hour": r"3600|35[4-9][0-9]",  # A slow server deducts the time that it took.
    "date": r"[0-9]{4}-[0-9]{2}-[0-9]{2}",
    "time": r"[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9:.]+(?:Z|[+-][0-9:]+)",
    "b64": r"[A-Za-z0-9+/=]+",
    "token": r"[A-Za-z0-9._-]+",
}


def load(name):
    with open(os.path.join(CORPUS, name), encoding="utf-8") as f:
        return json.load(f)


def names():
    return sorted(f[:-5] for f in os.listdir(CORPUS) if f.endswith(".json") and not f.startswith("_"))


def closed_files(case):
    """Return the outputs that the reference leaves world-readable, and that Leasekeeper closes to other users."""
    return load("_closed.json").get(case.get("name"), [])


def provision(vault, mariadb):
    """What every case may ask for."""
    mariadb.sql("CREATE DATABASE shop; CREATE USER vault@localhost IDENTIFIED BY 'vault-pw';"
                "GRANT ALL ON *.* TO vault@localhost WITH GRANT OPTION; CREATE USER fixed@localhost IDENTIFIED BY 'x';")
    wanted = load("_provision.json")
    for method, path, body in wanted["base"] + wanted["database"]:
        send(vault, method, path, json.loads(json.dumps(body).replace("@DB_SOCKET@", mariadb.socket)))


def send(vault, method, path, body):
    """A text goes out as it stands: the spelling of its numbers is what matters."""
    command = ["curl", "-sS", "--cacert", vault.ca_file, "-H", f"X-Vault-Token: {vault.token}", "-X", method,
               "-w", "\n%{http_code}", f"{vault.address}/v1/{path}"]
    if body is not None:
        command += ["-d", body if isinstance(body, str) else json.dumps(body)]
    # A KV engine that was mounted this moment still upgrades itself.
    for _ in range(100):
        answer = subprocess.run(command, capture_output=True, text=True, check=True).stdout
        text, _, status = answer.rpartition("\n")
        if not (status == "400" and "pgrad" in text):
            break
        time.sleep(0.05)
    assert int(status) < 400 or method == "DELETE", f"{method} {path}: {status} {text}"


def make_public_directory(path):
    """The mode of a template's file depends on who can enter the directories, so it must not depend on the umask."""
    os.makedirs(path)
    os.chmod(path, 0o755)


def write(path, content):
    text, mode = (content["text"], int(content["mode"], 8)) if isinstance(content, dict) else (content, 0o644)
    if not os.path.isdir(os.path.dirname(path)):
        make_public_directory(os.path.dirname(path))
    with open(path, "w", encoding="utf-8", newline="") as f:
        f.write(text)
    os.chmod(path, mode)


class Case:
    """One case, and the agent that runs it. `options` are those of Agent."""

    def __init__(self, scratch, vault, case, **options):
        role = vault.read("auth/approle/role/agent/role-id")["data"]["role_id"]
        secret = vault.write("auth/approle/role/agent/secret-id", {})["data"]["secret_id"]
        self.agent = agent = Agent(scratch, vault.address, vault.ca_file, role, secret, **options)
        self.folder, self.vault, self.code = agent.conf, vault, None
        self.case = case = json.loads(json.dumps(case).replace("@DIR@", self.folder))
        agent.dir.chmod(0o755)
        make_public_directory(agent.dir / "out")
        agent.state = agent.dir / "run"
        agent.state.mkdir(0o700)
        for path, content in {**case.get("files", {}), **case.get("before", {})}.items():
            write(agent.dir / path, content)
        for request in case.get("requests", []):
            send(vault, *request)
        agent.before = ["env", "-C", self.folder, "sh", "-c", 'umask 022; exec "$@"', "sh"]
        agent.env = {"PATH": os.environ["PATH"], "HOME": self.folder, "RUNTIME_DIRECTORY": str(agent.state), **case.get("env", {})}
        agent.vault_lines = case.get("vault", [])
        self.configure(case["config"])

    def configure(self, text):
        self.agent.configure(text if "template_config" in text else f"{TEMPLATE_CONFIG}\n{text}", state_dir=False)

    def log(self):
        return oracle.read_text(self.agent.log_file)

    def says_all(self):
        text = self.log().lower()
        return all(word.lower() in text for word in self.case["expect"].get("says", []))

    def run_once(self):
        """An agent that goes on trying is right where the failure may heal: it is ended two seconds after it has told."""
        process, told = self.agent.launch("-exit-after-auth").process.popen, None
        deadline = time.monotonic() + DEADLINE_S
        while process.poll() is None and time.monotonic() < deadline:
            if self.case["expect"].get("retries") and told is None and self.says_all():
                told = time.monotonic()
            if told and time.monotonic() > told + 2:
                process.send_signal(signal.SIGTERM)
                process.wait(15)
                return None
            time.sleep(0.02)
        if process.poll() is None:
            process.kill()
            process.wait()
            return "none: it did not end"
        return process.returncode

    def stamps(self):
        return {path: (os.stat(path).st_ino, os.stat(path).st_mtime_ns) for path in self.out()}

    def out(self):
        return sorted(os.path.join(top, f) for top, _, files in os.walk(os.path.join(self.folder, "out")) for f in files)

    def run(self):
        """Return: what is wrong, a line each."""
        before = None
        for _ in range(self.case.get("runs", 1)):
            before = self.stamps()
            self.code = self.run_once()
        wrong = list(self.check())
        if self.case["expect"].get("unchanged") and before != self.stamps():
            wrong.append("the last run wrote something anew")
        return wrong

    # --- what is expected ---

    def check(self):
        expect = self.case["expect"]
        if self.code is not None and expect["exit"] is not None and bool(self.code) != bool(expect["exit"]):
            yield f"exit code {self.code}, not {expect['exit']}"
        text = self.log().lower()
        yield from (f"it does not say {word!r}" for word in expect.get("says", []) if word.lower() not in text)
        yield from (f"it says {word!r}" for word in expect.get("hides", []) if word.lower() in text)
        if "files" in expect:
            yield from self.check_files(expect["files"])

    def check_files(self, wanted):
        top = os.path.join(self.folder, "out")
        there = {os.path.relpath(path, top) for path in self.out()}
        yield from (f"{name} is missing" for name in sorted(set(wanted) - there))
        yield from (f"{name} should not be there" for name in sorted(there - set(wanted)))
        values = {}
        for name in sorted(there & set(wanted)):
            path, want = os.path.join(top, name), wanted[name]
            with open(path, "rb") as f:
                content = f.read()
            if "shape" in want:
                yield from self.check_shape(name, want["shape"], content.decode(), values)
            else:
                expected = base64.b64decode(want["base64"]) if "base64" in want else want["text"].encode()
                if content != expected:
                    yield f"{name}: {content!r}, not {expected!r}"
            mode, expected_mode = f"{os.stat(path).st_mode & 0o7777:04o}", want.get("mode")
            if name in closed_files(self.case) and not self.agent.is_reference:
                expected_mode = f"{int(want['mode'], 8) & ~stat.S_IRWXO:04o}"
            if expected_mode and mode != expected_mode:
                yield f"{name}: mode {mode}, not {expected_mode}"
        yield from self.check_values(values)

    @staticmethod
    def check_shape(name, shape, content, values):
        places, pattern, at = [], "", 0
        for place in re.finditer(r"<<(\w+\.\w+)((?:\|\w+)*)>>", shape):
            pem = place.group(1).endswith((".cert", ".ca", ".key"))
            pattern += re.escape(shape[at:place.start()]) + (PEM if pem else "(.+?)")
            places.append((place.group(1), place.group(2)))
            at = place.end()
        found = re.fullmatch(pattern + re.escape(shape[at:]), content, re.DOTALL)
        if not found:
            yield f"{name}: {content!r} is not of the shape {shape!r}"
            return
        for (place, filters), value in zip(places, found.groups()):
            if "|json" in filters:
                value = json.loads(f'"{value}"')
            if "|indent" in filters:
                value = re.sub(r"\n +", "\n", value)
            if not re.fullmatch(SHAPES[place.split(".")[1]], value):
                yield f"{name}: {value!r} is no {place}"
            if values.setdefault(place, value) != value:
                yield f"{name}: {place} is another value than before"

    def check_values(self, values):
        """Key and serial number belong to their certificate, and its names are in it."""
        for place, certificate in values.items():
            group, kind = place.split(".")
            if kind != "cert":
                continue
            told = openssl(certificate, "x509", "-noout", "-pubkey", "-serial", "-subject", "-ext", "subjectAltName")
            if f"{group}.key" in values and openssl(values[f"{group}.key"], "pkey", "-pubout") not in told:
                yield f"{group}: the key does not belong to the certificate"
            serial = values.get(f"{group}.serial", "").replace(":", "").lstrip("0").upper()
            if serial and f"serial={serial}" not in told.replace("serial=0", "serial="):
                yield f"{group}: another serial number"
            for word in self.case["expect"].get("names", {}).get(group, []):
                if word not in told:
                    yield f"{group}: the certificate does not name {word}"


def openssl(text, *words):
    return subprocess.run(["openssl", *words], input=text + "\n", capture_output=True, text=True, check=True).stdout


def run_all(which, scratch, vault, **options):
    """Return: {name: what is wrong}. Side by side: they mostly wait."""
    def run(name):
        case, wrong = Case(scratch, vault, load(name + ".json"), **options), []
        try:
            wrong += case.run()
            oracle.close_agent(case.agent)
        except (OSError, subprocess.SubprocessError, AssertionError, UnicodeError) as e:
            wrong.append(f"{type(e).__name__}: {e}")
        return wrong and [*wrong, "it said:\n" + case.log()[-3000:]]
    with concurrent.futures.ThreadPoolExecutor(SIDE_BY_SIDE) as pool:
        return dict(zip(which, pool.map(run, which)))
