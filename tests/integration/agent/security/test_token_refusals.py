"""A refusal because of the agent's token says where the token is, and the placeholder is not a token."""

import pytest
from daemons import UnixConnection, ask
from daemons import Agent
from vault import FakeVault

pytestmark = pytest.mark.quick
KV = "kv/notes/dbinfo"


@pytest.fixture
def vault():
    with FakeVault(tls=False) as fake:
        yield fake


@pytest.fixture
def agent(scratch, vault):
    agent = Agent(scratch, vault.address)
    yield agent
    agent.stop()


def test_refusal_names_the_field_but_never_quotes_the_token(agent, vault):
    agent.configure(f"""listener "unix" {{ address = "@/agent.sock" }}
        secret "info" {{ path = "{KV}"  allow {{ user = "4242" }} }}
        proxy "p" {{ allow {{ user = "@UID" }}  path "{KV}" {{ capabilities = ["read"] }} }}""").start()
    (token,) = vault.model.tokens

    def read(data):
        vault.model.kv[KV] = {"host": "db", **data}
        return ask(UnixConnection(str(agent.dir / "agent.sock"), 60), "GET", f"/v1/{KV}")

    for data, field in (({"list": ["a", token]}, "list"), ({"names": {token: token}}, "names"),
                        ({"ci": {"header": f"Bearer {token}"}}, "ci.header")):
        answer = read(data)
        assert answer.status == 403 and token not in answer.text
        assert f'(in the field "data.{field}")' in answer.json()["errors"][0]
    assert agent.ask("POST", "rotate/info").status == 202
    agent.wait_log('(in the field "ci.header")')
    assert token not in agent.log()
    assert read({}).status == 200


@pytest.mark.parametrize("variable", ["VAULT_TOKEN", "BAO_TOKEN"])
@pytest.mark.parametrize(("value", "status"), [("leasekeeper-placeholder", 0), ("leasekeeper-placeholder-2", 1)])
def test_only_the_placeholder_can_be_rendered_from_a_token_variable(agent, variable, value, status):
    (agent.dir / "in").write_text(value)
    agent.configure(f'template {{\n contents = "{{{{ env `{variable}` }}}} {{{{ file `@/in` }}}}"\n destination = "@/out"\n}}')
    assert agent.run("-exit-after-auth", env={variable: value}) == status
    assert agent.read("out") == ("" if status else f"{value} {value}")
