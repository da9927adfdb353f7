"""Builds the previous release from the repository's history and upgrades from it under load. Needs no Docker."""

import os
import subprocess

import pytest
from box import TOP
from load import Load
from servers import wait_until
from stand import Stand

PREVIOUS_VERSION, PREVIOUS_COMMIT = "0.2.0", "7358c2c"


@pytest.fixture(scope="module")
def previous():
    """The directory that holds the daemons of the previous release."""
    archive = subprocess.run(["git", "archive", PREVIOUS_COMMIT], cwd=TOP, capture_output=True, check=False)
    if archive.returncode:
        pytest.skip(f"this checkout lacks commit {PREVIOUS_COMMIT}; run: git fetch --unshallow")
    tree = os.path.join(TOP, "build", "deploy", f"release-{PREVIOUS_VERSION}")
    os.makedirs(tree, exist_ok=True)
    subprocess.run(["tar", "-x", "-C", tree], input=archive.stdout, check=True)
    env = {"PATH": os.environ["PATH"]}  # without the variables of an outer make
    subprocess.run(["make", "-s", "OPT=-O0", "WERROR=", "build/release/leasekeeperd", "build/release/notesd"],
                   cwd=tree, env=env, check=True)
    subprocess.run(["make", "-s", "all"], cwd=TOP, env=env, check=True)
    return os.path.join(tree, "build", "release")


@pytest.fixture
def stand(scratch, pair):
    stand = Stand(scratch, pair, os.path.join(TOP, "build", "test-logs"))
    yield stand
    stand.stop()


def logins(stand):
    return sum(entry["type"] == "response" for entry in stand.audit("auth/approle/login"))


def carry_load(load):
    enough = load.requests + 100
    wait_until("100 more requests", lambda: load.requests >= enough, 60)


def test_upgrade_from_the_previous_release_needs_no_login_and_no_lease(stand, previous, monkeypatch):
    stand.provision()
    agent = stand.make_agent()
    # The previous release used the default state directory, and its wrapped secret-id is spent.
    text = agent.config_text().replace(f'state_dir = "{agent.state}"', "")
    text = text.replace('allowed_hosts = ["localhost"]', "")  # It does not know this key.
    monkeypatch.setattr(agent, "config_text", lambda: text)
    env = {"RUNTIME_DIRECTORY": agent.run}
    with monkeypatch.context() as patch:
        patch.setenv("BIN_DIR", previous)
        agent.start(env=env)
        app = stand.start_app()
    assert agent.status()["version"] == PREVIOUS_VERSION
    before = logins(stand), stand.mints(), agent.versions(), stand.users()
    assert before[0] > 0

    with Load(app, each=1) as load:
        carry_load(load)
        assert agent.stop() == 0
        agent.launch(env)
        agent.wait_ready()
        assert "moved the state" in agent.process.log_text()
        carry_load(load)
        assert (logins(stand), stand.mints(), agent.versions(), stand.users()) == before
        # The old notesd follows a rotation by the new agent, which then revokes the adopted lease.
        assert agent.ask("POST", "/agent/v1/rotate/db").status == 202
        wait_until("the adopted user to be dropped", lambda: not set(before[3]) & set(stand.users()), 60)
        carry_load(load)
    load.check(stand)

    assert app.stop() == 0
    app.start()
    assert app.ask("GET", "/api/v1/notes").status == 200
    load.check(stand)
