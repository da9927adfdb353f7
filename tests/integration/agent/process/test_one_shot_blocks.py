"""A one-shot run gives up on a required secret block, as it does on a template."""

import uuid

import pytest

from daemons import Agent, token_file
from servers import wait_until


def grant(stand, policy, *paths):
    rules = "".join(f'path "{path}" {{ capabilities = ["read"] }}\n' for path in paths)
    stand.vault.write(f"sys/policies/acl/{policy}", {"policy": rules})


def launch(stand, policy, retries, *blocks):
    token = stand.vault.write("auth/token/create", {"policies": [policy], "ttl": "1h"})["auth"]["client_token"]
    agent = Agent(stand.scratch, stand.bao.address, stand.bao.ca_file, login=token_file(token))
    agent.vault_lines.append(f"retry {{ num_retries = {retries} }}")
    return agent.configure("".join(blocks)).launch("-exit-after-auth")


def block(name, path, line=""):
    return f'secret "{name}" {{\n path = "{path}"\n {line}\n file "@/{name}.json" {{}}\n}}\n'


@pytest.mark.parametrize("status", [403, 404])
def test_run_fails_after_its_retries(stand, status):
    policy, path = uuid.uuid4().hex, stand.provision().names.kv1_path + "-missing"
    grant(stand, policy, path if status == 404 else "other")
    agent = launch(stand, policy, 1, block("api", path))
    assert agent.wait() == 1
    assert "giving up on api" in agent.log() and agent.log().count(f"({status})") >= 2


def test_run_outlasts_a_late_policy_and_ignores_an_optional_block(stand):
    policy, path = uuid.uuid4().hex, stand.provision().names.kv1_path
    stand.vault.write(path, {"key": "first"})
    grant(stand, policy, "other")
    agent = launch(stand, policy, 12, block("api", path), block("optional", path + "-missing", "required = false"))
    wait_until("a refusal", lambda: any("api:" in line and "(403)" in line for line in agent.log().splitlines()))
    grant(stand, policy, path)
    assert agent.wait() == 0
    assert "first" in agent.read("api.json")
