"""A sidecar project and its servers, set up by the commands of docs/CONTAINERS.md.

The projects run outside the checkout, on an engine of the test's own that has no route to the outside. An override file joins
each project to the network of the servers, which a real user already has.
"""

import collections
import concurrent.futures
import contextlib
import ctypes
import http.client
import json
import os
import re
import shutil
import socket
import subprocess
import threading
import time
import uuid
from unittest import mock

import yaml

import plain_shell
from box import run, wait_until
from compose_stack import SQL, Stack, read_page
from own_engine import own_engine
from release import base_image

PAGE = read_page("docs/CONTAINERS.md")
APPLICATIONS = os.path.join(os.path.dirname(__file__), "containers", "applications")
ADMIN_COMMANDS = ('vault() { docker exec -i -e VAULT_TOKEN vault bao "$@"; }\n'
                  f'mysql() {{ docker exec -i db {" ".join(SQL)}; }}\n')
# Other tests are using the usual tag, and a build for another project would replace its image.
TAG = "sidecar-test"
Post = collections.namedtuple("Post", "body user began ended")


def blocks(heading, page=PAGE):
    return re.findall(r"^```\w+\n(.*?)^```", page.partition(f"### {heading}\n")[2].partition("\n##")[0], re.M | re.S)


def settings(heading, page=PAGE):
    return yaml.safe_load(blocks(heading, page)[0])


SET_UP, START, ROTATE_AND_WAIT = blocks("Creating the project")
TRIAL = ROTATE_AND_WAIT.partition(" &&\n")[0]  # for tests that watch the application during the rotation
(UPGRADE,) = blocks("Restarts and upgrades")


def dump_with_job(content):
    """Return a Compose file in which `job` inherits from `app`, as in the generated one. Loading a file resolves its `<<`."""
    services = content["services"]
    own = {key: services["job"][key] for key in ("profiles", "entrypoint", "command", "group_add", "restart")}
    text = yaml.safe_dump(content | {"services": services | {"job": {"INHERITS": services["app"], **own}}})
    return text.replace("INHERITS:", "<<:")


def application_image(name):
    return f"localhost/leasekeeper-test/{name}"


def sql(statement):
    return run("docker", "exec", "db", *SQL, "--batch", "--skip-column-names", "-e", statement).split()


def succeeds(*words):
    return subprocess.run(words, capture_output=True, check=False).returncode == 0


def wait_until_dropped(user):
    wait_until("the old user to be dropped", lambda: user not in sql("SELECT User FROM mysql.user"))


class Servers:
    """OpenBao and MariaDB, with only the accounts and grants of the page."""

    def __init__(self, engine, images, home):
        self.engine, self.home = engine, home
        run("docker", "network", "create", "servers")
        start = ["docker", "run", "-d", "--restart=always", "--network=servers"]
        run(*start, "--name=vault", "--publish=127.0.0.1:8200:8200", "-e", "VAULT_CACERT=/run/vault-ca/ca.pem", images["vault"])
        run(*start, "--name=db", "--entrypoint=sh", images["db"], "-c", 'eval "$(sed s/transport=ON/transport=OFF/ /usr/bin/start)"')
        wait_until("the database", lambda: succeeds("docker", "exec", "db", *SQL, "-e", "SELECT 1"))
        wait_until("the server", lambda: succeeds("docker", "exec", "vault", "answers"))
        self.token = json.loads(run("docker", "exec", "vault", "bao", "operator", "init", "-format=json"))["root_token"]
        (home / "ca.pem").write_text(run("docker", "exec", "vault", "cat", "/run/vault-ca/ca.pem"))
        self.wait_for_writes()
        self.type(*blocks("The database role"))

    def type(self, command):
        return run(*plain_shell.arguments(command, ADMIN_COMMANDS), stdin=subprocess.DEVNULL,
                   env={**os.environ, "VAULT_TOKEN": self.token, "DB_HOST": "db", "DB_PORT": "3306"})

    def logins(self):
        entries = [json.loads(line) for line in run("docker", "logs", "vault").splitlines() if line.startswith('{"time":')]
        return sum(entry["type"] == "response" and entry["request"].get("path") == "auth/approle/login" for entry in entries)

    @contextlib.contextmanager
    def sealed(self):
        """The server unseals itself when it starts."""
        self.type("vault operator seal")
        try:
            yield
        finally:
            run("docker", "restart", "vault")
            self.wait_for_writes()

    def wait_for_writes(self):
        wait_until("the server to accept writes", lambda: "Success" in self.type("vault write cubbyhole/ready a=b || true"))


@contextlib.contextmanager
def running_servers(images, applications, home):
    """Within the block, `docker` uses a new engine that has the images of these applications."""
    for name in applications:
        run("docker", "build", f"--build-arg=BASE_IMAGE={base_image('bookworm')}", f"--target={name}", "-t", application_image(name),
            APPLICATIONS)
    with own_engine() as engine, mock.patch.dict(os.environ, DOCKER_HOST=engine.host):
        engine.load(images["vault"], images["db"], *map(application_image, applications))
        yield Servers(engine, images, home)


class Project(Stack):
    application = ""

    def __init__(self, servers, home, program=None):
        # Only the suite's engine can reach the packages that the build needs.
        with mock.patch.dict(os.environ, DOCKER_HOST=os.environ["DEPLOY_DOCKER_HOST"]):
            super().__init__(self.application, program, VAULT_ADDR="https://vault:8200", VAULT_CACERT=str(servers.home / "ca.pem"),
                             VAULT_TOKEN=servers.token, LEASEKEEPER_TAG=TAG)
        self.servers, self.engine, self.directory = servers, servers.engine, home / self.application / "myapp"

    def type(self, command):
        return self.shell(f"umask 077; cd {self.directory} || exit; {ADMIN_COMMANDS}{command}")

    def set_up_commands(self):
        commands = SET_UP.replace("~", str(self.directory.parent)).replace("my-image", application_image(self.application))
        return plain_shell.commands_of(commands)

    def create(self):
        make, _, _ = self.set_up_commands()
        self.shell("umask 077; " + make)
        built = self.shell(f"docker images --format '{{{{.Repository}}}}' --filter 'reference=*/*/*:{TAG}'")
        assert built.split() == ["localhost/leasekeeper/agent"]
        self.engine.load(f"localhost/leasekeeper/agent:{TAG}")
        self.env["DOCKER_HOST"] = self.engine.host
        del self.env["LEASEKEEPER_TAG"]
        self.join_servers()

    def join_servers(self):
        (self.directory / "compose.override.yaml").write_text("networks: {default: {name: servers, external: true}}\n")

    def authorize(self):
        _, enable, authorize = self.set_up_commands()
        if "approle/" not in self.type("vault auth list"):
            self.type(enable)
        self.type(authorize)

    def edit(self, service, changes):
        """None removes a key."""
        file = self.directory / "compose.yaml"
        content = yaml.safe_load(file.read_text())
        edited = content["services"][service] | changes
        content["services"][service] = {key: value for key, value in edited.items() if value is not None}
        file.write_text(dump_with_job(content))

    def follow_the_page(self, changes):
        self.create()
        self.authorize()
        self.edit("app", changes)
        self.type(START)

    def select_new_image(self, variable="LEASEKEEPER_TAG", tag="next"):
        """Stand in for the next release: a different image with the same programs. Return its ID."""
        image = f"localhost/leasekeeper/agent:{tag}"
        run("docker", "build", "-t", image, "-", input=f"FROM localhost/leasekeeper/agent:{TAG}\nLABEL build={uuid.uuid4().hex}\n")
        file = self.directory / ".env"
        file.write_text(re.sub(rf"^{variable}=.*\n", "", file.read_text(), flags=re.M) + f"{variable}={tag}\n")
        return run("docker", "image", "inspect", "--format={{.Id}}", image).strip()

    def wait_for_agent(self):
        """This is quicker than Docker's health check."""
        wait_until("the agent", lambda: self.try_exec("agent", "leasekeeper", "health").returncode == 0 and self.user())

    def user(self):
        return self.try_exec("agent", "cat", "/run/app/db/username").stdout

    def get(self, port, path):
        """Return the body and the status, which is 000 without a response."""
        address = self.inspect("app")["NetworkSettings"]["Networks"]["servers"]["IPAddress"]
        curl = ["curl", "-s", "--noproxy", "*", "-m", "30", "-w", "%{http_code}", f"http://{address}:{port}{path}"]
        return subprocess.run([*self.engine.enter, *curl], capture_output=True, text=True, check=False).stdout if address else "000"


class Exporter(Project):
    application = "exporter"

    def works(self):
        return "\nmysql_up 1\n" in self.get(9104, "/metrics")

    def check_during_rotation(self):
        """The port is closed while the program restarts, but the program never has a revoked user."""
        assert "\nmysql_up 0\n" not in self.get(9104, "/metrics")


class Gunicorn(Project):
    application = "gunicorn"

    def start_in_existing_project(self, changes):
        """Follow the numbered steps of "An existing project", from the second on."""
        generated, self.directory = self.directory, self.directory.parent / "existing"
        self.directory.mkdir()
        shutil.copy(f"{APPLICATIONS}/app.py", self.directory)
        shutil.copy(generated / ".env", self.directory)
        example = yaml.safe_load((generated / "compose.yaml").read_text().replace("./agent", str(generated / "agent")))
        keys = re.findall(r"`(\w+)`", re.search(r"Add the (.*) of `app`", PAGE)[1])
        app = {key: example["services"]["app"][key] for key in ("image", *keys)} | changes
        app["volumes"].append(".:/code")
        copied = re.findall(r"`(\w+)`", re.search(r"Copy the services (.*) and the top-level", PAGE)[1])
        services = {"app": app} | {name: example["services"][name] for name in copied}
        (self.directory / "compose.yaml").write_text(dump_with_job({"services": services, "volumes": example["volumes"]}))
        self.join_servers()
        self.type("chmod -R a+rX .")
        self.type(START)
        self.migrate("CREATE TABLE posts (body TEXT)", "CREATE TABLE copies (body TEXT)")
        wait_until("gunicorn", lambda: self.post("first").user)

    def run_job(self, source):
        script = self.directory / "migrate.py"
        script.write_text(f"import os, time\nfrom app import execute\n{source}\n")
        script.chmod(0o644)
        return self.type(*blocks("A one-off job"))

    def migrate(self, *statements):
        self.run_job("\n".join(f"execute({statement!r})" for statement in statements))

    def connect(self):
        """Return a connection to the published port, which does not reopen by itself."""
        def socket_of_the_engine():
            with open(f"/proc/{self.engine.namespaces.pid}/ns/net", "rb") as namespace:
                assert ctypes.CDLL(None).setns(namespace.fileno(), 0) == 0
            return socket.socket()
        connection = http.client.HTTPConnection("127.0.0.1", 8000)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            connection.auto_open, connection.sock = False, pool.submit(socket_of_the_engine).result()
        connection.sock.settimeout(60)
        connection.sock.connect_ex((connection.host, connection.port))  # The first request reports a refusal.
        return connection

    def post(self, body, connection=None):
        """The result has no user if the request failed."""
        began, user = time.monotonic(), None
        with contextlib.ExitStack() as cleanup, contextlib.suppress(OSError, http.client.HTTPException):
            connection = connection or cleanup.enter_context(contextlib.closing(self.connect()))
            connection.request("POST", "/", body)
            with connection.getresponse() as response:
                content = response.read().decode()
                user = content if response.status == 200 else None
        return Post(body, user, began, time.monotonic())

    @contextlib.contextmanager
    def traffic(self, connection=None):
        """Yield the growing list of requests, which use this connection or else a new one each. No two have the same body."""
        posts, stop = [], threading.Event()

        def send():
            while not stop.wait(0.05):
                posts.append(self.post(uuid.uuid4().hex, connection))
        with concurrent.futures.ThreadPoolExecutor() as pool:
            sender = pool.submit(send)
            try:
                wait_until("the first request", lambda: posts)
                yield posts
            finally:
                stop.set()
                sender.result()


def check_stored_once(posts):
    """No request failed or was repeated. The table's first row is from the start of the project."""
    print(f"{len(posts)} requests; the longest took {max(post.ended - post.began for post in posts):.1f} s")
    assert [post for post in posts if not post.user] == []
    assert sorted(sql("SELECT body FROM myapp.posts WHERE body != 'first'")) == sorted(post.body for post in posts)


@contextlib.contextmanager
def new_project(kind, servers, home, **variables):
    """Run `make sidecar` for an application, with an empty database."""
    sql("DROP DATABASE myapp; CREATE DATABASE myapp")
    project = kind(servers, home)
    project.env.update(variables)
    project.create()
    try:
        yield project
    finally:
        print(project.tails())
        project.type("docker compose down --volumes")
