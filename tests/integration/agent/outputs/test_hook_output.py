"""What a failed hook or command prints goes to the log, and never to health or status, whose readers may not read the secret."""

import pytest
from daemons import Agent
from servers import wait_until
from vault import FakeVault

pytestmark = pytest.mark.quick
SECRET = "hunter2-in-the-file"
FAILS = '["sh", "-c", "cat @/out; test -e @/repaired"]'


@pytest.fixture
def agent(scratch):
    with FakeVault(tls=False) as vault:
        agent = Agent(scratch, vault.address)
        yield agent
        agent.stop()


def start_failing(agent, keys):
    agent.configure('log_level = "error"\nlistener "unix" { address = "@/agent.sock" }\n'
                    f'template {{\n contents = "{SECRET}"\n destination = "@/out"\n {keys}\n}}\n').launch()
    wait_until("the failure in health", lambda: agent.health() and "exit code" in agent.ask("GET", "health").text)
    return agent.ask("GET", "health").text + agent.ask("GET", "status").text


@pytest.mark.parametrize("keys", [f"on_change {{ exec = {FAILS} }}", f"command = {FAILS}"], ids=["hook", "command"])
def test_output_of_a_failed_program_goes_only_to_the_log(agent, keys):
    reports = start_failing(agent, keys)
    assert "exit code 1" in reports and SECRET not in reports
    assert SECRET in agent.log()
    (agent.dir / "repaired").touch()
    wait_until("health to recover", lambda: "exit code" not in agent.ask("GET", "health").text)


@pytest.mark.parametrize("keys", ['on_change { exec = ["@/absent"] }', 'command = ["@/absent"]'], ids=["hook", "command"])
def test_health_says_why_a_program_could_not_start(agent, keys):
    assert "absent: No such file or directory" in start_failing(agent, keys)
