"""state_dir = "none": the agent saves nothing, and warns of what follows from that."""

import os
from pathlib import Path

import pytest

from scene import secret
from servers import wait_until

NONE = 'state_dir = "none"\n'
DB = secret("db")
EXEC = """env_template "U" { contents = "{{ (secret `database/creds/db`).Data.username }}" }
exec { command = ["/bin/sh", "-c", "echo started as $U; exec sleep 600"] }
"""
LEAVES_LEASES, OLD_TOKEN = "each restart leaves its leases", "still holds a token"


@pytest.fixture
def agent(scene):
    """Its default state directory is below its own run directory, and it removes its secret ID's file."""
    agent = scene.agent.configure("", state_dir=False)
    agent.env["RUNTIME_DIRECTORY"] = agent.run_dir
    agent.login.block = agent.login.block.replace("after_reading = false", "after_reading = true")
    return agent


def files_with_credentials(scene):
    agent = scene.agent
    files = {path for top in (agent.conf, agent.run_dir, agent.out) for path in Path(top).rglob("*") if path.is_file()}
    return {path for path in files if any(value.encode() in path.read_bytes() for value in scene.model.given)}


def check(agent, text):
    agent.blocks = [DB, text]
    agent.write_config()
    agent.write_credentials()
    return agent.check().stdout


@pytest.mark.quick
def test_state_dir_none_leaves_no_credential_in_a_file(scene, agent):
    scene.start(NONE, DB, EXEC)
    agent.wait_log("started as v-approle-notes-1")
    assert scene.ask("POST", "/agent/v1/relogin").status == 200
    agent.wait_log("started as v-approle-notes-2")
    assert scene.health()["status"] == "ok"
    assert not files_with_credentials(scene) and os.listdir(agent.run_dir) == ["agent.sock"]
    assert "exec: the program runs as the agent's own user, so it can read a credential file" in agent.log()


def test_default_still_saves_and_none_warns_until_that_state_is_deleted(scene, agent):
    scene.start(DB)
    scene.stop()
    (tokens,) = [path for path in files_with_credentials(scene) if path.name == "tokens.json"]
    saved = tokens.read_bytes()
    scene.start(NONE, DB)
    assert f"{tokens.parent} {OLD_TOKEN}" in agent.log()
    assert scene.count("auth/approle/login") == 2 and tokens.read_bytes() == saved
    tokens.unlink()
    assert OLD_TOKEN not in check(agent, NONE)


def test_each_start_logs_in_and_needs_a_new_secret_id(scene, agent):
    scene.start(NONE, DB)
    scene.stop()
    agent.launch().wait_log("put a fresh secret-id there")
    assert scene.count("auth/approle/login") == 1
    agent.write_credentials()
    agent.wait_ready()
    assert scene.count("auth/approle/login") == 2 and len(scene.model.leases) == 2


def test_advised_on_stop_leaves_no_lease_and_no_warning(scene, agent):
    assert f'{LEAVES_LEASES} until they expire; add on_stop = "auto"' in check(agent, NONE)
    scene.start(NONE, DB, EXEC, 'on_stop = "auto"\n')
    agent.wait_log("started as")
    scene.stop()
    assert not scene.model.leases and not scene.model.tokens
    assert "on_stop" not in agent.log() and "the state is removed" not in agent.log()


def test_one_shot_run_is_not_told_to_revoke(agent):
    output = check(agent, NONE + 'exit_after_auth = true\nsecret "out" { path = "kv/a" file "@/out" { } }')
    assert "Valid" in output and LEAVES_LEASES not in output


def test_reload_works_but_cannot_switch_saving_on(scene, agent):
    scene.start(NONE, DB)
    agent.blocks = [NONE, DB, secret("other")]
    agent.write_config()
    assert scene.ask("POST", "/agent/v1/reload").status == 200
    wait_until("the new secret", lambda: scene.versions().get("other"))
    agent.blocks.remove(NONE)
    agent.write_config()
    assert "state_dir needs a restart" in scene.ask("POST", "/agent/v1/reload").text
    assert not files_with_credentials(scene)


@pytest.mark.parametrize("value", ["./none", "None", "none/", "off"])
def test_relative_directory_is_still_refused(agent, value):
    assert 'is relative; use an absolute path, or "none" to save nothing' in check(agent, f'state_dir = "{value}"')


def test_dev_null_is_refused_with_the_right_advice(agent):
    assert 'is a device; use a directory, or "none" to save nothing' in check(agent, 'state_dir = "/dev/null"')
    assert agent.check().returncode == 1
