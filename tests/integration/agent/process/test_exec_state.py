"""An exec program that runs as the agent's user finds no token and no secret in the state."""

from pathlib import Path

import pytest

from scene import secret

EXEC = """env_template "U" { contents = "{{ (secret `database/creds/db`).Data.username }}" }
exec { command = ["/bin/sh", "-c", "echo started as $U; exec sleep 600"] }
"""
LOGIN = "auth/approle/login"
KEEP = "remove_secret_id_file_after_reading = false"
EXPOSED, LEAVES_LEASES, NO_NEXT_LOGIN = "can read the agent's token", "leaves its leases", "a restart needs a new file"


@pytest.fixture
def agent(scene):
    """Its default state directory is below its own run directory."""
    agent = scene.agent.configure("", state_dir=False)
    agent.env["RUNTIME_DIRECTORY"] = agent.run_dir
    assert KEEP in agent.login.block
    return agent


def files_with_credentials(scene):
    files = [path for path in Path(scene.agent.run_dir).rglob("*") if path.is_file()]
    return {path for path in files if any(value.encode() in path.read_bytes() for value in scene.model.given)}


def state_dir(agent):
    (found,) = Path(agent.run_dir).glob("state*")
    return found


def start(scene, *blocks):
    scene.start(EXEC, *blocks).wait_log("started as")


@pytest.mark.quick
def test_nothing_is_saved_and_a_stop_leaves_nothing_in_vault(scene, agent):
    start(scene)
    assert not files_with_credentials(scene) and (state_dir(agent) / "lock").exists()
    assert EXPOSED not in agent.log() and LEAVES_LEASES not in agent.log()
    assert "revokes its leases when it stops" in agent.check().stdout
    scene.stop()
    assert not scene.model.leases and not scene.model.tokens


@pytest.mark.parametrize(("mode", "block", "is_warned"),
                         [("agent", "", True), ("", secret("other"), True), ("", 'on_stop = "keep"\n', False)],
                         ids=["compatibility mode", "secret block", "keep"])
def test_leases_that_others_may_use_outlive_the_agent(scene, agent, mode, block, is_warned):
    agent.words = [mode] if mode else []
    start(scene, block)
    scene.stop()
    assert scene.model.leases and not files_with_credentials(scene)
    assert (LEAVES_LEASES in agent.log()) == is_warned


def test_saved_login_stays_in_use_until_it_is_deleted(scene, agent):
    scene.start(secret("other"))
    scene.stop()
    for _ in range(2):
        start(scene)
        assert EXPOSED in agent.log()
        scene.stop()
    assert scene.count(LOGIN) == 1
    (state_dir(agent) / "tokens.json").unlink()
    start(scene)
    assert scene.count(LOGIN) == 2 and not files_with_credentials(scene)


def test_state_dir_keeps_the_login_but_only_after_a_restart(scene, agent):
    start(scene)
    assert scene.ask("POST", "reload").status == 200
    explicit = f'state_dir = "{state_dir(agent)}"\n'
    agent.blocks.append(explicit)
    agent.write_config()
    assert "needs a restart" in scene.ask("POST", "reload").text and not files_with_credentials(scene)
    for _ in range(2):
        scene.stop()
        start(scene, explicit)
    assert scene.count(LOGIN) == 2 and EXPOSED in agent.log()


def test_credential_that_would_be_lost_is_refused_in_native_mode(agent):
    agent.login.block = agent.login.block.replace(KEEP, "")
    agent.configure(EXEC, state_dir=False).write_credentials()
    assert agent.run() == 1 and NO_NEXT_LOGIN in agent.log() and agent.read("secret-id")
    assert agent.check().returncode == 1
    agent.words = ["agent"]
    checked = agent.check()
    assert checked.returncode == 0 and NO_NEXT_LOGIN in checked.stdout
    agent.words = []
    assert agent.configure(EXEC + 'state_dir = "none"', state_dir=False).check().returncode == 0
    agent.process = None
