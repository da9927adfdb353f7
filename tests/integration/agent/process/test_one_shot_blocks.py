"""A one-shot run gives up on a required secret block after five minutes."""

import itertools
import uuid
from types import SimpleNamespace

import pytest

from daemons import Agent, token_file
from fake_clock import FakeClock
from oracle import no_sanitizer
from servers import wait_until
from vault import FakeVault

ONE_SHOT = "-exit-after-auth"
preloads = no_sanitizer("a library is preloaded")


def grant(stand, policy, *paths):
    rules = "".join(f'path "{path}" {{ capabilities = ["read"] }}\n' for path in paths)
    stand.vault.write(f"sys/policies/acl/{policy}", {"policy": rules})


def configure(stand, policy, *blocks):
    token = stand.vault.write("auth/token/create", {"policies": [policy], "ttl": "1h"})["auth"]["client_token"]
    agent = Agent(stand.scratch, stand.bao.address, stand.bao.ca_file, login=token_file(token))
    agent.vault_lines.append("retry { num_retries = -1 }")  # That limit applies only to templates.
    return agent.configure("".join(blocks))


def launch_with_clock(stand, agent):
    clock = FakeClock(SimpleNamespace(agent=agent, scratch=stand.scratch))
    agent.launch(ONE_SHOT, env=clock.env)
    return clock


def block(name, path, line=""):
    return f'secret "{name}" {{\n path = "{path}"\n {line}\n file "@/{name}.json" {{}}\n}}\n'


@preloads
@pytest.mark.parametrize("status", [403, 404])
def test_run_fails_after_five_minutes(stand, status):
    policy, path = uuid.uuid4().hex, stand.provision().names.kv1_path + "-missing"
    grant(stand, policy, path if status == 404 else "other")
    agent = configure(stand, policy, block("api", path))
    clock = launch_with_clock(stand, agent)
    agent.wait_log(f"({status})")
    clock.sleep(300)
    assert agent.wait() == 1
    assert "giving up on api" in agent.log()


@preloads
def test_run_outlasts_a_late_policy_and_ignores_an_optional_block(stand):
    policy, path = uuid.uuid4().hex, stand.provision().names.kv1_path
    stand.vault.write(path, {"key": "first"})
    grant(stand, policy, "other")
    requests = sum(entry["type"] == "request" for entry in stand.audit(path))
    agent = configure(stand, policy, block("api", path), block("optional", path + "-missing", "required = false"))
    clock = launch_with_clock(stand, agent)
    wait_until("a refusal", lambda: any("api:" in line and "(403)" in line for line in agent.log().splitlines()))
    clock.sleep(60)
    wait_until("a retry", lambda: sum(entry["type"] == "request" for entry in stand.audit(path)) > requests + 1)
    grant(stand, policy, path)
    clock.sleep(120)
    assert agent.wait() == 0
    assert "first" in agent.read("api.json")


@preloads
def test_run_fails_if_a_file_cannot_be_written_for_five_minutes(stand):
    policy, path = uuid.uuid4().hex, stand.provision().names.kv1_path
    stand.vault.write(path, {"key": "first"})
    grant(stand, policy, path)
    agent = configure(stand, policy, block("api", path, 'file "@/raw" { format = "raw"  field = "mistyped" }'))
    clock = launch_with_clock(stand, agent)
    agent.wait_log('no field "mistyped"')
    # The five minutes begin when the agent next checks its outputs, which it does not log.
    times = itertools.count(300, 300)
    wait_until("the agent to give up", lambda: "giving up: writing " in agent.log() or clock.sleep(next(times)))
    assert agent.wait() == 1


@preloads
@pytest.mark.parametrize("output", [
    block("api", "kv/app"),
    'template {\n destination = "@/api.json"\n contents = "{{ (secret `kv/app`).Data | toJSON }}"\n}\n'], ids=["block", "template"])
def test_wait_for_a_sealed_vault_does_not_use_up_the_retries(scratch, output):
    with FakeVault(tls=False) as vault:
        vault.model.kv["kv/app"] = {"key": "first"}
        vault.script("kv/app", [{"status": 500, "times": 2}])
        vault.seal()
        agent = Agent(scratch, vault.address).configure(output)
        clock = launch_with_clock(SimpleNamespace(scratch=scratch), agent)
        agent.wait_log("sealed")
        clock.sleep(305)
        vault.unseal()
        assert agent.wait() == 0, agent.log()
        assert "first" in agent.read("api.json")
