"""The class Agent runs each program in each mode, and its teardown notices a crash and a secret in the log."""

import signal

import oracle
import pytest
from agent_support import TEMPLATE
from daemons import Agent, token_file
from programs import bao_program
from vault import FakeVault


@pytest.mark.vault
@pytest.mark.parametrize("who, mode", [("ours", "agent"), ("ours", "proxy"), ("reference", "agent"), ("reference", "proxy")])
def test_a_request_without_a_token_is_sent_with_the_agents(scratch, pair, who, mode):
    vault, tag = pair.bao.vault(), f"harness-{who}-{mode}"
    vault.write(f"sys/mounts/{tag}", {"type": "kv"})
    vault.write(f"{tag}/app", {"password": "one"})
    vault.write(f"sys/policies/acl/{tag}", {"policy": f'path "{tag}/app" {{ capabilities = ["read"] }}'})
    token = vault.write("auth/token/create", {"policies": [tag], "ttl": "1h"})["auth"]["client_token"]
    agent = Agent(scratch, pair.bao.address, pair.bao.ca_file, program=bao_program() if who == "reference" else "", mode=mode,
                  login=token_file(token), user=scratch.ids.agent)
    agent.configure(f'api_proxy {{ use_auto_auth_token = true }}\nlistener "unix" {{ address = "{agent.socket}" tls_disable = true }}')
    agent.start()
    # The reference logs its login before its proxy has the token.
    assert agent.process.wait_for("the secret", lambda: agent.ask("GET", f"/v1/{tag}/app").json().get("data")) == {"password": "one"}
    assert agent.ask("GET", f"/v1/{tag}/other").status == 403
    assert agent.stop() == 0


@pytest.fixture
def start(scratch):
    """start(command) starts an agent whose template has that shell command."""
    vault = FakeVault(tls=False)
    vault.model.secret_ids = {"a-long-secret-id"}

    def start(command=":"):
        agent = Agent(scratch, vault.address, secret_id="a-long-secret-id").configure(TEMPLATE).edit(".username", ".password")
        agent.edit("destination", f'command = "{command}; echo >@/done"\n destination').start().wait_file("done")
        return agent
    yield start
    vault.close()


@pytest.mark.quick
def test_teardown_stops_only_the_agents_of_its_block(start):
    older = start()
    with oracle.closing_agents():
        agent = start()
        agent.stop(signal.SIGKILL)
        agent.start()
    assert older.process.running() and not agent.process.running()


def test_teardown_notices_the_crash_of_an_earlier_run(start):
    with pytest.raises(AssertionError, match="crashed"), oracle.closing_agents():
        agent = start()
        agent.stop(signal.SIGSYS)  # No sanitizer handles this signal.
        agent.start()


@pytest.mark.parametrize("command, message", [("cat @/out", "1 secrets"), ("cat @/secret-id", "1 secrets"),
                                              ("echo AddressSanitizer", "AddressSanitizer")])
def test_teardown_reads_the_log_of_an_earlier_run(start, command, message):
    with pytest.raises(AssertionError, match=message), oracle.closing_agents():
        agent = start(command)
        agent.stop()
        agent.start()
