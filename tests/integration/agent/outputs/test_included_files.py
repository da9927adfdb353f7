"""Templates that include another output, or that write one file together."""

import json

import pytest
from daemons import Agent
from servers import wait_until
from vault import FakeVault

VALUE = "{{ (secret `kv/app`).Data.p }}"
INCLUDE = "password={{ file `@/part` }}"
LISTENER = 'listener "unix" { address = "@/agent.sock" }\n'
FAST = 'template_config { static_secret_render_interval = "1s" }\n'
BLOCK = 'secret "app" { path = "kv/app"\n file "@/part" { format = "raw"  field = "p" } }\n'


def template(name, text, keys=""):
    return f'template {{\n destination = "@/{name}"\n contents = {json.dumps(text)}\n {keys}\n}}\n'


@pytest.fixture
def vault():
    with FakeVault(tls=False) as made:
        made.model.kv["kv/app"] = {"p": "first"}
        yield made


@pytest.fixture
def agent(scratch, vault):
    made = Agent(scratch, vault.address)
    yield made
    made.stop()


@pytest.mark.parametrize("part", [pytest.param(template("part", VALUE), marks=pytest.mark.quick), BLOCK], ids=["template", "block"])
def test_one_shot_run_includes_the_output_of_the_same_run(agent, vault, part):
    agent.configure(template("app.conf", INCLUDE, 'command = "cat @/app.conf >@/loaded"') + part)
    for password in ("first", "second"):
        vault.model.kv["kv/app"] = {"p": password}
        assert agent.run("-exit-after-auth") == 0, agent.log()
        assert agent.read("app.conf") == agent.read("loaded") == f"password={password}"


def test_agent_is_ready_only_with_the_current_included_file(agent):
    (agent.dir / "part").write_text("old")
    agent.configure(template("app.conf", INCLUDE, 'wait { min = "1h"  max = "2h" }') + template("part", VALUE)).start()
    assert agent.read("app.conf") == "password=first"


def test_include_whose_secret_is_missing_delays_nothing(agent, vault):
    (agent.dir / "part").write_text("old")
    del vault.model.kv["kv/app"]
    agent.configure(template("app.conf", INCLUDE) + template("part", VALUE)).launch()
    assert wait_until("the including file", lambda: agent.read("app.conf")) == "password=old"


def test_one_shot_run_ends_although_its_includes_form_a_circle(agent):
    for name in "ab":
        (agent.dir / name).write_text("x")
    agent.configure(template("a", "a{{ file `@/b` }}") + template("b", "b{{ file `@/a` }}"))
    assert agent.run("-exit-after-auth") == 0 and len(agent.read("a")) < 100


def test_one_shot_run_ends_although_a_command_edits_its_input(agent):
    (agent.dir / "part").write_text("")
    agent.configure(template("app.conf", INCLUDE, 'command = "echo ran >>@/part"'))
    assert agent.run("-exit-after-auth") == 0 and agent.read("part").startswith("ran\n")


def test_only_the_last_writer_of_a_shared_file_restores_it(agent, vault):
    def writer(name):
        return template(name, f"{{{{ (secret `kv/{name}`).Data.ca | writeToFile `@/ca.pem` `` `` `0600` }}}}done")

    def is_restored(text):
        (agent.dir / "ca.pem").unlink()
        return wait_until("the shared file", lambda: agent.read("ca.pem")) == text

    vault.model.kv.update({"kv/a": {"ca": "old"}, "kv/b": {"ca": "old"}})
    agent.configure(LISTENER + FAST + writer("a") + writer("b")).start()
    vault.model.kv["kv/a"] = {"ca": "new"}
    wait_until("the new CA", lambda: agent.read("ca.pem") == "new")
    reads, seen = len(vault.requests("kv/b")), set()
    wait_until("three more intervals", lambda: seen.add(agent.read("ca.pem")) or len(vault.requests("kv/b")) >= reads + 3)
    assert seen == {"new"} and is_restored("new")
    agent.configure(LISTENER + FAST + writer("b"))
    assert agent.ask("POST", "reload").status == 200
    wait_until("the remaining writer", lambda: agent.read("ca.pem") == "old")
    assert is_restored("old")
