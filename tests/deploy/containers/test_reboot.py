"""The stack across a reboot, on a Docker Engine of the test's own. The test starts no container after the reboot."""

import contextlib
import os
import shutil
import subprocess
import tempfile

import pytest

from box import TOP, run, wait_until
from compose_stack import Stack, readme_command

SERVICES = ["agent", "app", "db", "prometheus", "vault"]


class Engine:
    """Runs in its own network and mount namespaces, so that it leaves the other engine's bridges and firewall rules alone."""

    def __init__(self, data, runtime):
        self.data, self.runtime, self.host = data, runtime, f"unix://{runtime}/docker.sock"
        self.namespaces = subprocess.Popen(["unshare", "--net", "--mount", "sh", "-c", "ip link set lo up && echo && exec cat"],
                                           stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self.namespaces.stdout.readline()
        self.enter = ["nsenter", f"--target={self.namespaces.pid}", "--net", "--mount"]
        self.daemon = None

    def start(self):
        with open(os.path.join(TOP, "build", "test-logs", "reboot-dockerd.log"), "ab") as log:
            self.daemon = subprocess.Popen([*self.enter, "dockerd", "--data-root", self.data, "--exec-root", f"{self.runtime}/exec",
                                            "--pidfile", f"{self.runtime}/pid", "--host", self.host], stdout=log, stderr=log)
        wait_until("the engine", lambda: subprocess.run(["docker", "-H", self.host, "info"], capture_output=True,
                                                        check=False).returncode == 0, 300)

    def stop(self):
        if self.daemon:
            self.daemon.terminate()
            self.daemon.wait(300)

    def reboot(self):
        self.stop()
        self.start()

    def remove(self):
        self.stop()
        self.namespaces.communicate()


@pytest.fixture
def engine(images):
    os.makedirs(os.path.join(TOP, "build", "test-logs"), exist_ok=True)
    with (tempfile.TemporaryDirectory(prefix="reboot.", dir=os.path.join(TOP, "build", "deploy")) as data,
          tempfile.TemporaryDirectory(prefix="leasekeeper-reboot.", dir="/run") as runtime, contextlib.ExitStack() as cleanup):
        engine = Engine(data, runtime)
        cleanup.callback(engine.remove)
        engine.start()
        # Only the names without localhost/ are copied, so `make up` must find them, or it would build without a network.
        names = sorted({name.removeprefix("localhost/") for name in images.values()})
        with subprocess.Popen(["docker", "save", *names], stdout=subprocess.PIPE) as saved:
            run("docker", "-H", engine.host, "load", stdin=saved.stdout)
        yield engine


@pytest.fixture
def clone(tmp_path):
    """What `make up` needs of a clone that was made with umask 027."""
    shutil.copytree(os.path.join(TOP, "compose"), tmp_path / "compose")
    shutil.copy(os.path.join(TOP, "Makefile"), tmp_path)
    run("chmod", "-R", "o=", str(tmp_path))
    return tmp_path


def test_the_stack_returns_after_sighup_and_a_reboot_but_not_after_a_compromise(engine, clone, monkeypatch):
    stack = Stack("reboot", DOCKER_HOST=engine.host, DB_TTL="1h", DB_MAX_TTL="24h")
    monkeypatch.setenv("DOCKER_HOST", engine.host)

    def curl(*words):
        url = f"http://localhost:{stack.ports['NOTES_PORT']}/api/v1/notes"
        return subprocess.run([*engine.enter, "curl", "-s", *words, url], capture_output=True, text=True, check=False).stdout

    stack.shell(f"cd {clone} && make up")
    assert "before the reboot" in curl("-H", "Content-Type: application/json", "-d", '{"text": "before the reboot"}')
    with stack.rotating():
        stack.shell(f"cd {clone} && " + readme_command("docker compose .*HUP"))
    stack.compose("kill", "-s", "HUP", "app", "prometheus")
    provisioned, logins = stack.inspect("provisioner")["State"]["StartedAt"], stack.logins()

    engine.reboot()
    stack.wait_healthy(*SERVICES, seconds=300)
    assert "before the reboot" in curl()
    assert stack.logins() == logins + 1
    assert stack.inspect("provisioner")["State"]["StartedAt"] == provisioned

    stack.compose("rm", "--stop", "--force", "agent", "app")
    stack.make("vault-revoke")
    engine.reboot()
    stack.wait_healthy("vault", "db", seconds=300)
    assert not {"agent", "app"} & set(stack.ids())
    assert not stack.users()
