"""CONTAINERS.md, "Your own containers": a container that uses the packaged agent of its host.

A box has no engine of its own. Its /run is therefore a directory of this machine, and the container runs beside the box.
"""

import subprocess
import tempfile

import pytest

from box import run, wait_until
from manual import blocks_in, code_in, section_of
from reader_box import TUTORIAL_EXPORT, follow_getting_started, image, paste, reboot  # noqa: F401

# ruff: noqa: F811

CONFIG = "/etc/leasekeeper/agent.hcl"
FILE = "/run/app-files/hello.json"
SECTION = section_of("docs/CONTAINERS.md", "Your own containers")
LISTENER, SETUP, DOCKER_RUN = blocks_in(SECTION)


@pytest.fixture
def run_dir():
    with tempfile.TemporaryDirectory(prefix="leasekeeper-run.", dir="/dev/shm") as directory:
        run("chmod", "755", directory)
        yield directory


class Container:
    """The page's container, with the box's `leasekeeper` command."""

    def __init__(self, box, image, directory, *options):
        *words, _ = box.paste(DOCKER_RUN, """docker() { printf '%s\\n' "$@"; }""").splitlines()
        words = [box.run_dir + word.removeprefix("/run") if word.startswith("/run/") else word for word in words]
        directory.mkdir(exist_ok=True)
        run("docker", "cp", f"{box.name}:/usr/bin/leasekeeper", str(directory))
        self.name = run("docker", *words, *options, "--network", "none", "--stop-signal", "SIGKILL", "--entrypoint", "sleep",
                        "-v", f"{directory}/leasekeeper:/usr/bin/leasekeeper:ro", image, "infinity").strip()

    def sh(self, command, *options):
        return subprocess.run(["docker", "exec", *options, self.name, "sh", "-c", command], stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, check=False).stdout

    def remove(self):
        run("docker", "rm", "-f", self.name)

    def check(self):
        wait_until("the secret", lambda: "Hello from Vault" in self.sh("leasekeeper get hello message"))
        assert self.sh("find /run/leasekeeper -mindepth 1", "--user", "0") == "/run/leasekeeper/agent.sock\n"
        assert "consumers_only" in self.sh("leasekeeper status", "--user", "0")


def test_container_gets_its_secret_but_not_the_token(own_box, debs, image, paste, tmp_path, request):
    box = own_box.box
    box.install([debs.agent])
    follow_getting_started(paste)
    pid, user = box.pid("leasekeeperd"), paste("runuser -u myapp -- leasekeeper get db username")

    box.sh(f"cat >>{CONFIG}", LISTENER.replace("role ", "rule "))
    assert paste.attempt(TUTORIAL_EXPORT + SETUP).returncode != 0 and box.pid("leasekeeperd") == pid
    box.sh(f"sed -i 's/^  rule /  role /' {CONFIG}")
    assert "agent.sock" in paste(TUTORIAL_EXPORT + SETUP)
    container = Container(box, image, tmp_path)
    request.addfinalizer(container.remove)
    container.check()

    for command in (SETUP, "systemctl stop leasekeeperd && systemctl start leasekeeperd"):
        paste(TUTORIAL_EXPORT + command)
        container.check()
    assert container.sh("leasekeeper get db username") == user

    impersonate = f"setpriv --reuid {box.sh('id -u myapp').strip()} --regid {box.sh('id -g myapp').strip()} --clear-groups"
    for options, is_served in (([], True), (code_in(SECTION, "--cap-drop").split(), False)):
        root = Container(box, image, tmp_path / str(is_served), "--user", "0", *options)
        request.addfinalizer(root.remove)
        assert ("Hello from Vault" in root.sh(f"{impersonate} leasekeeper get hello message")) == is_served

    box.sh(f"cat >>{CONFIG}", f'secret "file" {{\n  path = "kv/notes/hello"\n  file "{FILE}" {{ group = "myapp" }}\n}}\n')
    box.sh("sed -i 's/^RuntimeDirectory=.*/& app-files/' /etc/systemd/system/leasekeeperd.service.d/containers.conf")

    # After a boot, either the agent's unit or Docker is the first to create the directory.
    reboot(box)
    box.wait_state("leasekeeperd", "active")
    run("docker", "restart", container.name)
    container.check()
    box.reboot(while_down=lambda: run("docker", "restart", container.name))
    box.wait_up()
    container.check()
    assert "Hello from Vault" in paste(f"leasekeeper wait && runuser -u myapp -- cat {FILE}")
    assert box.sh("find /run -name tokens.json") == "/run/leasekeeper.state/state/tokens.json\n"
