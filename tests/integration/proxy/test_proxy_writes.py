"""What the agent serves after a write through its proxy, on a real server."""

import json

import pytest
from daemons import Agent, token_file
from servers import wait_until

pytestmark = pytest.mark.vault


@pytest.fixture
def mount(pair, request):
    name = f"writes/{request.node.name.replace('[', '-').rstrip(']')}"
    pair.bao.vault().write(f"sys/mounts/{name}", {"type": "kv-v2"})
    wait_until("the mount", lambda: pair.bao.vault().raw("POST", f"{name}/data/team/app", {"data": {"n": 0}})[0] == 200)
    return name


def start(scratch, pair, mount, blocks, capabilities=("read", "update", "patch", "delete")):
    token = pair.bao.vault().write("auth/token/create", {"ttl": "1h"})["auth"]["client_token"]
    return Agent(scratch, pair.bao.address, pair.bao.ca_file, login=token_file(token)).configure(f"""
        listener "unix" {{ address = "@/agent.sock" }}
        proxy "app" {{
            allow {{ user = "@UID" }}
            path "{mount}/*" {{ capabilities = {json.dumps(capabilities)} }}
        }}
        {blocks}""").start()


def secret(path):
    return f'secret "app" {{\n path = "{path}"\n allow {{ user = "@UID" }}\n}}\n'


@pytest.mark.parametrize("path", ["data/team/app", "team/app"], ids=["full", "short"])
def test_updates_in_a_row_lose_nothing(scratch, pair, mount, path):
    """The proxy block grants no read, so each one comes from the secret block."""
    agent, url = start(scratch, pair, mount, secret(f"{mount}/{path}"), ["update"]), f"/v1/{mount}/data/team/app"
    for _ in range(5):
        assert agent.ask("POST", url, {"data": {"n": agent.ask("GET", url).json()["data"]["data"]["n"] + 1}}).status == 200
    assert agent.ask("GET", "secrets/app").json()["data"] == {"n": 5}


def test_deleted_secret_is_not_served_from_its_block(scratch, pair, mount):
    agent, url = start(scratch, pair, mount, secret(f"{mount}/team/app")), f"/v1/{mount}/data/team/app"
    assert agent.ask("DELETE", f"/v1/{mount}/metadata/team/app").status == 204
    assert agent.ask("GET", url).status == 404
    patch = agent.ask("PATCH", url, {"data": {"n": 1}}, {"Content-Type": "application/merge-patch+json"})
    assert (patch.status, patch.text) == (404, "")
    assert agent.ask("POST", url, {"data": {"n": 2}}).status == 200
    pair.bao.vault().write(f"{mount}/data/team/app", {"data": {"n": 3}})
    assert agent.ask("GET", url).json()["data"]["data"] == {"n": 2}, "the block must serve its copy again"


def test_template_follows_a_write(scratch, pair, mount):
    contents = ('{{ with secret "M/team/app" }}{{ .Data.data.n }}{{ end }} {{ secrets "M/metadata/team/" }} {{ secrets "M/" }} '
                '{{ with secret "M/metadata/team/app" }}{{ .Data.current_version }}{{ end }}').replace("M/", f"{mount}/")
    agent = start(scratch, pair, mount, f'template {{\n contents = {json.dumps(contents)}\n destination = "@/out"\n}}')
    for name in ("team/app", "team/new", "top"):
        assert agent.ask("POST", f"/v1/{mount}/data/{name}", {"data": {"n": 7}}).status == 200
    wait_until("the new values", lambda: agent.read("out") == "7 [app new] [team/ top] 2")  # The next refresh is in five minutes.
