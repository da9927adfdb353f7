"""A sidecar project and its servers, set up by the commands of docs/CONTAINERS.md.

The projects run outside the checkout, on an engine of the test's own that has no route to the outside. An override file joins
each project to the network of the servers, which a real user already has.
"""

import contextlib
import json
import os
import re
import subprocess
from unittest import mock

import yaml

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


def blocks(heading, page=PAGE):
    return re.findall(r"^```\w+\n(.*?)^```", page.partition(f"### {heading}\n")[2].partition("\n##")[0], re.M | re.S)


def settings(heading, page=PAGE):
    return yaml.safe_load(blocks(heading, page)[0])


SET_UP, START, TRIAL = blocks("Creating the project")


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
        wait_until("the server to accept writes", lambda: "Success" in self.type("vault write cubbyhole/ready a=b || true"))
        self.type(*blocks("The database role"))

    def type(self, command):
        return run("bash", "-ec", ADMIN_COMMANDS + command, stdin=subprocess.DEVNULL,
                   env={**os.environ, "VAULT_TOKEN": self.token, "DB_HOST": "db", "DB_PORT": "3306"})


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
        self.engine, self.directory = servers.engine, home / self.application / "myapp"

    def type(self, command):
        return self.shell(f"umask 077; cd {self.directory}; {ADMIN_COMMANDS}{command}")

    def create(self):
        commands = SET_UP.replace("~", str(self.directory.parent)).replace("my-image", application_image(self.application))
        make, cd = commands.splitlines()[:2]
        assert cd == f"cd {self.directory}"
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
        for command in SET_UP.splitlines()[2:]:
            if not ("# unless it is enabled" in command and "approle/" in self.type("vault auth list")):
                self.type(command)

    def edit(self, service, changes):
        file = self.directory / "compose.yaml"
        content = yaml.safe_load(file.read_text())
        content["services"][service].update(changes)
        file.write_text(yaml.safe_dump(content))

    def follow_the_page(self, changes):
        self.create()
        self.authorize()
        self.edit("app", changes)
        self.type(START)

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
