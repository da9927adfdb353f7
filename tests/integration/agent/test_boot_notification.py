"""When a Type=notify unit reports that it has started, if Vault is down at boot. tests/sim/test_boot.c has the timing."""

import signal
import socket

import pytest
from agent_support import TEMPLATE
from daemons import Agent
from vault import FakeVault

pytestmark = pytest.mark.quick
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
def manager(agent):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as receiver:
        receiver.bind(str(agent.dir / "notify"))
        receiver.settimeout(60)
        yield Manager(receiver)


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
