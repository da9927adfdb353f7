"""Health says `starting` until the first attempt to write each required file has ended, and never again after its first 200."""

import signal

import pytest
from daemons import Agent
from servers import wait_until
from vault import FakeVault

FILES = 300  # Writing these takes many loop iterations, between which the agent serves health.
LISTENER = 'listener "unix" { address = "@/agent.sock" }\n'
VALUE = "{{ (secret `database/creds/db`).Data.username }}"
NESTED = "{{ with secret `database/creds/first` }}" + VALUE + "{{ end }}"


def template(name, contents, more=""):
    return f'template {{\n destination = "@/{name}"\n contents = "{contents}"\n {more}\n}}\n'


def templates(contents, more=""):
    return "".join(template(f"out{i}", contents, more) for i in range(FILES))


OUTPUTS = {
    "templates": templates(VALUE),
    "nested": templates(NESTED, 'wait { min = "1h" }'),
    "files": 'secret "db" {\n path = "database/creds/db"\n' + "".join(f' file "@/out{i}" {{}}\n' for i in range(FILES)) + "}\n",
}


@pytest.fixture
def agent(scratch):
    with FakeVault(tls=False) as vault:
        agent = Agent(scratch, vault.address)
        yield agent
        agent.stop()


def written(agent):
    return len(list(agent.dir.glob("out*")))


@pytest.mark.parametrize("kind", [pytest.param("templates", marks=pytest.mark.quick), "nested", "files"])
def test_every_file_exists_at_the_first_200(agent, kind):
    def is_healthy():
        response = agent.ask("GET", "health")
        assert (response.status, response.json()["status"]) in {(503, "starting"), (200, "ok")}
        return response.status == 200

    agent.configure(LISTENER + OUTPUTS[kind]).launch()
    wait_until("the socket", agent.health, step=0.001)
    wait_until("health to be ok", is_healthy, step=0.001)
    assert written(agent) == FILES


def test_agent_with_a_failing_template_never_starts_again(agent):
    def has_written_all():
        assert agent.health() == 200
        return written(agent) == FILES

    failing = LISTENER + template("bad", VALUE.replace("username", "typo"), "error_on_missing_key = true")
    agent.configure(failing).launch()
    wait_until("health to return 200", lambda: agent.health() == 200)
    assert agent.ask("GET", "health").json()["status"] == "degraded"
    agent.configure(failing + OUTPUTS["templates"]).process.send(signal.SIGHUP)
    wait_until("the added files", has_written_all, step=0.001)
