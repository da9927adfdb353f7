"""The stack of compose/ for tests: brought up by its own commands, on ports and under a project of its own."""

import contextlib
import json
import os
import re
import shutil
import signal
import ssl
import subprocess
import sys
import tempfile
import urllib.parse
import urllib.request

import pytest
import yaml

import plain_shell
from box import TOP, install_on_host, once, run, wait_until
from daemons import App
from release import STACK, base_image
from servers import Failed, free_port

SQL = ["mariadb", "--no-defaults", "--socket=/run/db/db.sock", "--user=mysql"]
KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"
PLUGINS = os.path.join(TOP, "build", "deploy", "docker-config")


def archive():
    """Return: the address of the Debian archive that this machine's apt uses."""
    shown = run("apt-get", "indextargets", "--format", "$(SITE) $(CODENAME)", "Created-By: Packages", "Origin: Debian")
    sites = [line.split()[0] for line in shown.splitlines() if "-" not in line.split()[-1]]
    if not sites:
        raise Failed("apt knows no archive of Debian")
    return sites[0]


def compose_two():
    """Return: a DOCKER_CONFIG in which `docker compose` is version 2, from Debian 13: Debian 12 has 1.29 alone. Or None."""
    if subprocess.run(["docker", "compose", "version"], capture_output=True, check=False).returncode == 0:
        return os.environ.get("DOCKER_CONFIG", "")
    plugin = os.path.join(PLUGINS, "cli-plugins", "docker-compose")
    if not os.path.exists(plugin):
        folder = tempfile.mkdtemp(prefix="leasekeeper-compose.")
        try:
            for name in ("state", "lists/partial", "cache/archives/partial"):
                os.makedirs(os.path.join(folder, name))
            files = {"status": "", "sources": f"deb [signed-by={KEYRING}] {archive()} trixie main\n",
                     "apt.conf": f'Dir::State "{folder}/state";\nDir::State::lists "{folder}/lists";\n'
                                 f'Dir::State::status "{folder}/status";\nDir::Cache "{folder}/cache";\n'
                                 f'Dir::Etc::sourcelist "{folder}/sources";\nDir::Etc::sourceparts "/dev/null";\n'
                                 'APT::Sandbox::User "root";\nAcquire::Languages "none";\n'}
            for name, text in files.items():
                with open(os.path.join(folder, name), "w", encoding="utf-8") as f:
                    f.write(text)
            env = {**os.environ, "APT_CONFIG": os.path.join(folder, "apt.conf")}
            run("apt-get", "update", "-qq", env=env)
            run("apt-get", "download", "-qq", "docker-compose", env=env, cwd=folder)
            package = [f for f in os.listdir(folder) if f.endswith(".deb")][0]
            run("dpkg-deb", "-x", os.path.join(folder, package), os.path.join(folder, "x"))
            os.makedirs(os.path.dirname(plugin), exist_ok=True)
            shutil.copy(os.path.join(folder, "x/usr/libexec/docker/cli-plugins/docker-compose"), plugin)
        except (Failed, OSError, IndexError) as e:
            print(f"Docker Compose 2 cannot be had here: {e}", file=sys.stderr)
            install_on_host("docker-compose")
            return None
        finally:
            shutil.rmtree(folder, ignore_errors=True)
    return PLUGINS


class StackApp(App):
    """notesd of the stack, by its published ports."""

    def __init__(self, port, tls_port, root_ca):  # pylint: disable=super-init-not-called
        self.port, self.tls_port = port, tls_port
        self.tls = ssl.create_default_context(cadata=root_ca)


class Stack:
    """One project, brought up and ended by the commands of the Makefile."""

    def __init__(self, name, program=None, **variables):
        self.project = f"leasekeeper-{name}"
        self.ports = {v: free_port() for v in ("NOTES_PORT", "NOTES_TLS_PORT", "PROMETHEUS_PORT")}
        self.env = {**os.environ, "COMPOSE_PROJECT_NAME": self.project, "BASE_IMAGE": base_image("bookworm"),
                    "PYTHONDONTWRITEBYTECODE": "1", **{k: str(v) for k, v in self.ports.items()}, **variables}
        self.env.pop("COMPOSE", None)
        config = None if program else once("compose", compose_two)
        self.has_compose_two = config is not None
        if program:
            self.env["COMPOSE"] = program
        if config:
            self.env["DOCKER_CONFIG"] = config
        self.app = None
        self._names = {}

    def try_make(self, target, timeout=2400, **variables):
        return subprocess.run([sys.executable, STACK, *target.split()], env={**self.env, **variables}, capture_output=True,
                              text=True, check=False, timeout=timeout)

    def make(self, target, **variables):
        """Return: what it printed. Raises Failed unless it ended with 0."""
        done = self.try_make(target, **variables)
        if done.returncode:
            raise Failed(f"{target} ended with {done.returncode}: {(done.stdout + done.stderr)[-3000:]}\n{self.tails()}")
        return done.stdout

    def rotate(self):
        """Replace the login and the certificate. The mint budget may hold one back: its turn comes by itself."""
        before, done = self.versions(), self.try_make("rotate")
        if done.returncode and "(mint_burst)" not in done.stdout:
            raise Failed(f"rotate ended with {done.returncode}: {(done.stdout + done.stderr)[-3000:]}\n{self.tails()}")
        wait_until("new versions", lambda: all(self.versions()[n] != before[n] for n in ("db", "tls")), 180, 0.5)

    def compose(self, *words):
        return run(sys.executable, STACK, "compose", *words, env=self.env)

    def _as_typed(self, command):
        """Return the arguments of subprocess that run a command from the manual in the top of the tree."""
        if not self.has_compose_two:
            command = command.replace("docker compose ", "docker-compose ")
        env = {k: v for k, v in self.env.items() if k not in ("MAKEFLAGS", "MAKELEVEL", "MFLAGS")}
        return {"args": plain_shell.arguments(command), "cwd": TOP, "stderr": subprocess.STDOUT,
                "stdin": subprocess.DEVNULL, "env": env}

    def shell(self, command):
        """Run a command from the manual. Return its output, or raise Failed."""
        done = subprocess.run(**self._as_typed(command), stdout=subprocess.PIPE, text=True, check=False, timeout=900)
        if done.returncode:
            raise Failed(f"{command}: ended with {done.returncode}: {done.stdout[-3000:]}")
        return done.stdout

    @contextlib.contextmanager
    def following_queries(self, command, log):
        """Run the command as in a second terminal, and end it with Ctrl-C. Yield a function that returns its output so far."""
        with open(log, "wb") as out, subprocess.Popen(**self._as_typed(command), stdout=out, start_new_session=True) as follower:
            try:
                wait_until("the query log to be on", lambda: self.sql("SELECT @@general_log") == [["1"]])
                yield lambda: log.read_text(encoding="utf-8", errors="replace")
            finally:
                os.killpg(follower.pid, signal.SIGINT)
        wait_until("the query log to be off", lambda: self.sql("SELECT @@general_log") == [["0"]])

    @contextlib.contextmanager
    def rotating(self):
        """Afterwards, wait until the database user and the certificate are replaced, and the old user is dropped."""
        before, users = self.versions(), self.users()
        yield
        wait_until("new versions", lambda: all(self.versions()[n] != before[n] for n in ("db", "tls")), 180, 0.5)
        wait_until("the old user to be dropped", lambda: not users & self.users())

    def up(self):
        self.make("up")
        root_ca = self.exec("agent", "cat", "/run/credentials/notes-ca.pem")
        self.app = StackApp(self.ports["NOTES_PORT"], self.ports["NOTES_TLS_PORT"], root_ca)
        return self

    def remove(self):
        self.make("down", VOLUMES="1")

    # Containers

    def _containers(self, field):
        shown = run("docker", "ps", "-a", "--no-trunc", "--filter", f"label=com.docker.compose.project={self.project}", "--format",
                    '{{.Label "com.docker.compose.service"}} ' + field)
        return dict(line.split() for line in shown.splitlines())

    def ids(self):
        """Return: {service: container}, those that have ended too."""
        return self._containers("{{.ID}}")

    def name(self, service):
        """Unlike its ID, a container's name stays the same when Compose recreates it, so it is looked up once."""
        if service not in self._names:
            self._names = self._containers("{{.Names}}")
        return self._names[service]

    def inspect(self, service):
        return json.loads(run("docker", "inspect", self.name(service)))[0]

    def pid(self, service):
        return self.inspect(service)["State"]["Pid"]

    def healthy(self, service):
        state = self.inspect(service)["State"]
        return state["Running"] and state["Health"]["Status"] == "healthy"

    def wait_healthy(self, *services, seconds=180):
        for service in services:
            wait_until(f"{service} to be healthy", lambda s=service: self.healthy(s), seconds, 0.3)

    def kill(self, service):
        """As the kernel would: Docker does not know of it beforehand, and its restart policy holds."""
        pid = self.pid(service)
        os.kill(pid, signal.SIGKILL)
        wait_until(f"{service} to run again", lambda: self.pid(service) not in (0, pid), step=0.3)

    def try_exec(self, service, *words, user=None):
        options = ["-u", user] if user else []
        return subprocess.run(["docker", "exec", *options, self.name(service), *words], capture_output=True, text=True, check=False)

    def exec(self, service, *words, user=None):
        done = self.try_exec(service, *words, user=user)
        if done.returncode:
            raise Failed(f"in {service}, {words}: ended with {done.returncode}: {(done.stdout + done.stderr)[-1000:]}")
        return done.stdout

    def log(self, service, since="0"):
        done = subprocess.run(["docker", "logs", "--since", since, self.name(service)], capture_output=True, text=True, check=False)
        return done.stdout + done.stderr

    def tails(self):
        return "\n".join(f"--- {s}\n" + "\n".join(self.log(s).splitlines()[-8:]) for s in self.ids() if s != "vault")

    # What the parts know

    def sql(self, text):
        shown = self.exec("db", *SQL, "--batch", "--skip-column-names", "--default-character-set=utf8mb4", "-e", text)
        return [line.split("\t") for line in shown.splitlines()]

    def table(self):
        """Return: the texts in the notes table (what Load checks against)."""
        return [row[0] for row in self.sql("SELECT text FROM notes.notes")]

    def users(self):
        return {row[0] for row in self.sql("SELECT User FROM mysql.user WHERE User LIKE 'v-approle-%'")}

    def status(self):
        return json.loads(self.exec("agent", "leasekeeper", "status", "-json"))

    def versions(self):
        return {s["name"]: s["version"] for s in self.status()["secrets"]}

    def audit(self):
        """Return: Vault's answers of the life so far, from its container's log."""
        entries = [json.loads(line) for line in self.log("vault").splitlines() if line.startswith('{"time":')]
        return [e for e in entries if e["type"] == "response" and not e.get("error")]

    def logins(self):
        return sum(1 for e in self.audit() if e["request"]["path"] == "auth/approle/login" and e["response"].get("auth"))

    def mints(self):
        return sum(1 for e in self.audit() if e["request"]["path"] == "database/creds/notes" and e["response"].get("secret"))

    def query(self, expression):
        """Return: Prometheus' answer to an instant query: [(labels, value)]. Raises Failed with its error."""
        url = f"http://127.0.0.1:{self.ports['PROMETHEUS_PORT']}/api/v1/query?" + urllib.parse.urlencode({"query": expression})
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with opener.open(url, timeout=20) as answer:
                return [(r["metric"], float(r["value"][1])) for r in json.load(answer)["data"]["result"]]
        except urllib.error.HTTPError as e:
            raise Failed(f"{expression}: {e.read().decode()[:300]}") from None


class Unchanged:
    """No login and no lease comes in the meantime, and the versions stay."""

    def __init__(self, stack):
        self._stack = stack

    def _look(self):
        s = self._stack
        return {"logins": s.logins(), "leases": s.mints(), "users": s.users(), "versions": s.versions()}

    def __enter__(self):
        self._before = self._look()

    def __exit__(self, kind, error, trace):
        if kind is None:
            now = self._look()
            changed = {what: (self._before[what], now[what]) for what in now if now[what] != self._before[what]}
            assert not changed, changed


def read_page(path):
    with open(os.path.join(TOP, path), encoding="utf-8") as f:
        return f.read()


def readme_command(beginning):
    """Return the first command in the README that begins with this pattern: inline code, or a line without its comment."""
    found = re.search(rf"`((?={beginning})[^`\n]+)`|^(?:\$ | {{4}})?((?={beginning}).+?)(?: +#.*)?$", read_page("README.md"), re.M)
    assert found, f"README.md has no command that begins with {beginning}"
    return found[1] or found[2]


def one_line(text):
    lines = [line for line in text.splitlines() if line.strip()]
    assert len(lines) == 1, text
    return re.sub(r"\s+", " ", lines[0])


@pytest.fixture(scope="session")
def images():
    """Build this tree's images with `make images`. Return {service: image name}."""
    def build():
        project = Stack("test")
        project.make("images")
        return {name: service["image"] for name, service in yaml.safe_load(project.compose("config"))["services"].items()}
    return once("images", build)


@pytest.fixture(scope="session")
def stack(images):
    """The stack, images of this tree, database users that outlast the tests: what is replaced, a test asked for."""
    stack = Stack("test", DB_TTL="1h", DB_MAX_TTL="24h")
    try:
        yield stack.up()
    finally:
        stack.remove()
