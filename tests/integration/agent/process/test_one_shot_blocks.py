"""A one-shot run gives up on a required secret block, as it does on a template."""

import uuid
from types import SimpleNamespace

import pytest

from daemons import Agent, token_file
from fake_clock import FakeClock
from servers import wait_until

ONE_SHOT = "-exit-after-auth"


def grant(stand, policy, *paths):
    rules = "".join(f'path "{path}" {{ capabilities = ["read"] }}\n' for path in paths)
    stand.vault.write(f"sys/policies/acl/{policy}", {"policy": rules})


def configure(stand, policy, retries, *blocks):
    token = stand.vault.write("auth/token/create", {"policies": [policy], "ttl": "1h"})["auth"]["client_token"]
    agent = Agent(stand.scratch, stand.bao.address, stand.bao.ca_file, login=token_file(token))
    agent.vault_lines.append(f"retry {{ num_retries = {retries} }}")
    return agent.configure("".join(blocks))


def block(name, path, line=""):
    return f'secret "{name}" {{\n path = "{path}"\n {line}\n file "@/{name}.json" {{}}\n}}\n'


@pytest.mark.parametrize("status", [403, 404])
def test_run_fails_after_its_retries(stand, status):
    policy, path = uuid.uuid4().hex, stand.provision().names.kv1_path + "-missing"
    grant(stand, policy, path if status == 404 else "other")
    agent = configure(stand, policy, 1, block("api", path)).launch(ONE_SHOT)
    assert agent.wait() == 1
    assert "giving up on api" in agent.log() and agent.log().count(f"({status})") >= 2


def test_run_outlasts_a_late_policy_and_ignores_an_optional_block(stand):
    policy, path = uuid.uuid4().hex, stand.provision().names.kv1_path
    stand.vault.write(path, {"key": "first"})
    grant(stand, policy, "other")
    agent = configure(stand, policy, 12, block("api", path), block("optional", path + "-missing", "required = false")).launch(ONE_SHOT)
    wait_until("a refusal", lambda: any("api:" in line and "(403)" in line for line in agent.log().splitlines()))
    grant(stand, policy, path)
    assert agent.wait() == 0
    assert "first" in agent.read("api.json")


def test_run_fails_if_a_file_cannot_be_written_for_five_minutes(stand):
    policy, path = uuid.uuid4().hex, stand.provision().names.kv1_path
    stand.vault.write(path, {"key": "first"})
    grant(stand, policy, path)
    agent = configure(stand, policy, 12, block("api", path, 'file "@/raw" { format = "raw"  field = "mistyped" }'))
    clock = FakeClock(SimpleNamespace(agent=agent, scratch=stand.scratch))
    agent.launch(ONE_SHOT, env=clock.env)
    agent.wait_log('no field "mistyped"')
    clock.sleep(300)
    assert agent.wait() == 1
    assert "giving up: writing " in agent.log()
