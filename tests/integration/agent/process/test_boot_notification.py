"""When a Type=notify unit reports that it has started, if Vault is down at boot. tests/sim/test_boot.c has the timing."""

import os
import re
import shutil
import signal
import socket
import tempfile
from pathlib import Path

import pytest
from agent_support import TEMPLATE
from daemons import Agent
from recipes import block
from servers import wait_until
from vault import FakeVault

SOCKET = 'listener "unix" { address = "@/agent.sock" }\n'
OPTIONAL = 'template { destination = "@/optional"  contents = "{{ (secret \\"kv/none\\").Data.a }}"  required = false }\n'
FILE_BLOCK = 'secret "db" { path = "database/creds/db"\n file "@/db.json" { format = "json" } }\n'
READY = "READY=1"


class Manager:
    """The notification socket of systemd."""

    def __init__(self, receiver):
        self.receiver, self.lines = receiver, []
        self.env = {"NOTIFY_SOCKET": receiver.getsockname()}

    def wait_for(self, text):
        """Return the lines that arrived since the last call, up to the first that contains the text."""
        self.lines = []
        while not any(text in line for line in self.lines):
            self.lines += self.receiver.recv(4096).decode().splitlines()
        return self.lines


@pytest.fixture
def vault():
    with FakeVault(tls=False) as fake:
        fake.seal()
        yield fake


@pytest.fixture
def agent(scratch, vault):
    agent = Agent.as_vault(scratch, vault.address)
    (agent.dir / "out").write_text("from before the reboot")
    yield agent
    agent.stop()


@pytest.fixture
def manager(scratch):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as receiver, tempfile.TemporaryDirectory(dir=scratch.top) as directory:
        receiver.bind(f"{directory}/notify")
        os.chmod(directory, 0o711)
        os.chmod(f"{directory}/notify", 0o666)
        receiver.settimeout(60)
        yield Manager(receiver)


@pytest.mark.quick
def test_existing_files_let_the_boot_continue(agent, vault, manager):
    (agent.dir / "db.json").write_text("{}")
    agent.configure(SOCKET + TEMPLATE + OPTIONAL + FILE_BLOCK + 'ready_after = "1s"').launch(env=manager.env)
    manager.wait_for(READY)
    health = agent.ask("GET", "health")
    assert (health.status, health.json()["status"]) == (503, "starting") and agent.read("out") == "from before the reboot"
    agent.process.send(signal.SIGHUP)
    lines = manager.wait_for("RELOADING=1") + manager.wait_for(READY)
    vault.unseal()
    lines += manager.wait_for("all required secrets are published")
    assert agent.read("out") != "from before the reboot" and not any("EXTEND" in line for line in lines)


@pytest.fixture
def disk():
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:
        yield Path(directory)


@pytest.mark.vault
def test_recipe_boots_while_vault_is_sealed(own_stand, manager, disk):
    """The recipe's wait is shortened, and a command that copies the file stands in for the restart of the unit."""
    stand = own_stand.provision(dbinfo={"password": "old"})
    agent, file, in_use = stand.make_agent(), disk / "app.env", disk / "in-use"
    in_use.touch()  # A new copy would get the file's read-only mode.
    stand.ids.give(in_use, agent.uid, 0o600)
    stand.ids.give(disk, agent.uid, 0o700)
    text = block("Booting while Vault is sealed", "hcl").replace('"30s"', '"2s"').replace("secret/app", stand.names.kv1_path)
    text = re.sub(r"unit = .*\"", f'exec = ["cp", "{file}", "{in_use}"]', text)
    agent.config = None
    agent.configure(text.replace("/var/lib/leasekeeper", str(disk)).replace("myapp", str(stand.ids.app_group)))
    agent.write_credentials()
    agent.start()
    wait_until("the hook", lambda: "old" in in_use.read_text())
    assert agent.stop() == 0

    shutil.rmtree(agent.state)
    agent.write_credentials()
    stand.vault.write(stand.names.kv1_path, {"password": "new"})
    stand.bao.seal()
    agent.launch(env=manager.env)
    assert "STATUS=still starting; the existing files may be outdated" in manager.wait_for(READY)
    assert file.read_text() == 'PASSWORD="old"\n'

    stand.bao.unseal()
    manager.wait_for("all required secrets are published")
    wait_until("the hook", lambda: in_use.read_text() == 'PASSWORD="new"\n')
