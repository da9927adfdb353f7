"""Without state_dir, the next CI job or one-shot run inherits no login. A server that needs its saved login keeps it."""

from pathlib import Path

import pytest
from agent_support import TEMPLATE
from daemons import Agent
from vault import FakeVault

KEEP = "remove_secret_id_file_after_reading = false"
REMOVE = "remove_secret_id_file_after_reading = true"
ONCE, UNSAVED = "-exit-after-auth", "no login is saved, because"


@pytest.fixture
def vault():
    with FakeVault(tls=False) as made:
        yield made


@pytest.fixture
def agent(scratch, vault):
    made = Agent(scratch, vault.address).configure(TEMPLATE, state_dir=False)
    made.env = {"RUNTIME_DIRECTORY": made.run_dir, "CI": "true"}
    yield made
    made.stop()


def saved_logins(agent):
    return list(Path(agent.run_dir).glob("state*/tokens.json"))


@pytest.mark.quick
def test_next_job_needs_its_own_credential(agent):
    agent.edit(KEEP, REMOVE)
    assert agent.run(ONCE) == 0 and agent.log().count(f"{UNSAVED} the variable CI is set") == 1
    assert not list(Path(agent.run_dir).glob("state*"))
    (agent.dir / "out").unlink()
    agent.launch(ONCE).wait_log("or set state_dir and deliver it once more")
    agent.wait_log("put a fresh")
    assert not agent.read("out")
    agent.stop()
    agent.write_credentials()
    assert agent.run(ONCE) == 0 and agent.read("out")


def test_job_neither_reads_nor_deletes_an_earlier_login(agent, vault):
    assert agent.run(ONCE, env={"CI": ""}) == 0
    (saved,) = saved_logins(agent)
    before = saved.read_bytes()
    assert agent.run(ONCE) == 0
    assert vault.model.counts["login"] == 2 and saved.read_bytes() == before


@pytest.mark.parametrize(("value", "has_state_dir"), [("0", False), ("False", False), ("true", True)])
def test_one_shot_run_hands_over_its_login_outside_ci_or_with_state_dir(agent, vault, value, has_state_dir):
    agent.configure(TEMPLATE, state_dir=has_state_dir)
    for _ in range(2):
        assert agent.run(ONCE, env={"CI": value}) == 0
    assert vault.model.counts["login"] == 1 and UNSAVED not in agent.log()


def test_agent_that_keeps_running_in_a_job_saves_no_login_but_can_be_operated(agent):
    agent.start()
    assert not saved_logins(agent) and list(Path(agent.run_dir).glob("state*/operator.sock"))


@pytest.mark.parametrize("reason", ["its secret ID is deleted", "a login is already saved"])
def test_server_whose_image_sets_ci_keeps_its_login(agent, vault, reason):
    if "deleted" in reason:
        agent.edit(KEEP, REMOVE).start().stop()
    else:
        agent.start(env={"CI": ""}).stop()
    agent.start()
    assert saved_logins(agent) and vault.model.counts["login"] == 1


@pytest.mark.parametrize(("has_runtime_directory", "logins"), [(False, 2), (True, 1)])
def test_one_shot_run_in_compatibility_mode_saves_its_login_only_in_a_unit(agent, vault, has_runtime_directory, logins):
    agent.words, agent.env = ["agent"], {"RUNTIME_DIRECTORY": agent.run_dir} if has_runtime_directory else {}
    for _ in range(2):
        assert agent.run(ONCE) == 0
    assert vault.model.counts["login"] == logins
