"""An agent reports a socket that was deleted or replaced, and deletes only its own sockets when it stops."""

import shutil
import signal
import socket

import pytest
from agent_support import socket_activation
from daemons import Agent
from vault import FakeVault

LOST = "was deleted or replaced, so new clients cannot connect; restart the agent"
SECRET = 'secret "db" {\n path = "database/creds/db"\n file "@/db.json" {}\n}\n'
KINDS = ["unix", "credential"]


@pytest.fixture
def agent(scratch):
    with FakeVault(tls=False) as vault:
        agent = Agent.as_vault(scratch, vault.address)
        yield agent
        agent.stop()


def configure(agent, kind):
    """Give the agent a socket of this kind, and return its path. Beside a listener, a second one serves health."""
    if kind == "operator":
        agent.configure(SECRET)
        return agent.state / "operator.sock"
    if kind == "revoke":
        agent.configure_as_injector(agent.dir, state_dir=str(agent.state))
        return agent.dir / ".vault-token.sock"
    path = agent.dir / "run/app.sock"
    path.parent.mkdir()
    agent.configure(SECRET + f'listener "unix" {{ address = "@/agent.sock" }}\nlistener "{kind}" {{ address = "{path}" }}\n')
    return path


def health(agent):
    response = agent.ask("GET", "health")
    assert response.status == 200
    return response.json()


def replace(path):
    path.unlink()
    with socket.socket(socket.AF_UNIX) as other:
        other.bind(str(path))


def recreate_directory(path):
    shutil.rmtree(path.parent)
    path.parent.mkdir()


@pytest.mark.parametrize("kind", [pytest.param("unix", marks=pytest.mark.quick), "credential"])
@pytest.mark.parametrize("change", [replace, recreate_directory])
def test_lost_socket_is_reported_until_a_restart(agent, kind, change):
    path = configure(agent, kind)
    assert health(agent.start())["status"] == "ok"
    change(path)
    for _ in range(2):
        report = health(agent)
        assert (report["status"], report["reasons"]) == ("degraded", [f"listener: {path} {LOST}"])
    assert agent.stop() == 0 and agent.log().count(LOST) == 1
    assert health(agent.start())["status"] == "ok"


@pytest.mark.parametrize("kind", KINDS)
def test_reload_logs_a_deleted_socket_and_leaves_its_path_free(agent, kind):
    path = configure(agent, kind)
    agent.start()
    path.unlink()
    agent.process.send(signal.SIGHUP)
    agent.wait_log(f"{path} {LOST}")
    assert health(agent)["status"] == "degraded" and not path.exists()


def test_socket_is_healthy_while_it_has_any_name(agent):
    path = configure(agent, "unix")
    agent.start()
    published = path.rename(path.with_name("published.sock"))
    first, agent.socket = agent.socket, str(published)
    assert agent.ask("POST", "reload").status == 200
    assert health(agent)["status"] == "ok" and not path.exists() and LOST not in agent.log()
    published.unlink()
    agent.socket = first
    assert health(agent)["status"] == "degraded"


@pytest.mark.parametrize("kind", [*KINDS, "operator", "revoke"])
def test_stop_deletes_only_its_own_socket(agent, kind):
    path = configure(agent, kind)
    agent.start()
    replace(path)
    assert agent.stop() == 0 and path.is_socket()
    assert agent.start().stop() == 0 and not path.exists()


@pytest.mark.parametrize("is_deleted", [False, True])
def test_socket_of_the_service_manager_is_reported_but_never_deleted(agent, is_deleted):
    path = configure(agent, "unix")
    agent.prefix += socket_activation(f"{agent.dir}/agent.sock", path)
    agent.launch().wait_log("app.sock as 4")
    agent.process.wait_for("health", lambda: agent.health() == 200)
    if is_deleted:
        path.unlink()
    assert health(agent)["reasons"] == [f"listener: {path} {LOST}"] * is_deleted
    assert ("systemctl stop leasekeeperd.socket" in agent.log()) == is_deleted
    assert agent.stop() == 0 and path.exists() != is_deleted
