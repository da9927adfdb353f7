"""The agent recognises how real engines report a backend's outage and a broken role. The simulation has the schedules."""

import re
import time
import uuid

import pytest
from daemons import Agent, token_file
from servers import free_port, wait_until

pytestmark = pytest.mark.vault


def agent_for(stand, path, mode=""):
    """Return an agent with a template that reads the path."""
    policy = uuid.uuid4().hex
    stand.vault.write(f"sys/policies/acl/{policy}", {"policy": f'path "{path}" {{ capabilities = ["read"] }}'})
    token = stand.vault.write("auth/token/create", {"policies": [policy], "ttl": "1h"})["auth"]["client_token"]
    agent = Agent(stand.scratch, stand.bao.address, stand.bao.ca_file, login=token_file(token), mode=mode)
    return agent.configure(f'template {{ destination = "@/out"  contents = "{{{{ (secret `{path}`).LeaseDuration }}}}" }}')


def announced_waits(agent, error):
    return [float(seconds) for seconds in re.findall(rf"{re.escape(error)}.*next try in ([\d.]+) s", agent.log())]


def set_role(stand, grant):
    mount, name = stand.names.database_mount, stand.names.database_role
    statements = ["CREATE USER '{{name}}'@'%' IDENTIFIED BY '{{password}}'", f"GRANT {grant} TO '{{{{name}}}}'@'%'"]
    stand.vault.write(f"{mount}/roles/{name}", {"db_name": "notes", "creation_statements": statements})
    return f"{mount}/creds/{name}"


def test_outage_of_consul_is_not_a_refusal(stand):
    if "consul" not in stand.vault.read("sys/plugins/catalog")["data"]["secret"]:
        pytest.skip("this server has no consul engine")
    mount = f"{stand.tag}-consul"
    stand.vault.write(f"sys/mounts/{mount}", {"type": "consul"})
    stand.vault.write(f"{mount}/config/access", {"address": f"127.0.0.1:{free_port()}", "token": "unused"})
    stand.vault.write(f"{mount}/roles/app", {"consul_policies": "app"})
    agent = agent_for(stand, f"{mount}/creds/app").launch()
    wait_until("a failure", lambda: announced_waits(agent, "(400)"))
    assert announced_waits(agent, "(400)")[0] <= 1  # The first wait after a refusal is at least 1.5 s.


@pytest.mark.mysql
@pytest.mark.parametrize(("grant", "error"), [("DELETE ON `{}`.*", 1044), ("NONSENSE `{}`", 1064), ("DELETE ON `{}`.notes", 1142)])
def test_init_container_outlasts_a_role_that_is_repaired_soon(stand, grant, error):
    names = stand.provision().names
    agent = agent_for(stand, set_role(stand, grant.format(names.database)), "agent").launch("-exit-after-auth")
    wait_until("a failure", lambda: announced_waits(agent, f"Error {error}"))
    assert announced_waits(agent, f"Error {error}")[0] <= 1
    set_role(stand, f"SELECT ON `{names.database}`.notes")
    assert agent.wait() == 0
    assert agent.read("out")


@pytest.mark.slow
def test_init_container_retries_as_long_as_vault_agent(stand):
    """Vault Agent's nine pauses add up to 123.75 s, and ours to at most 90 s."""
    stand.provision()
    agent = agent_for(stand, set_role(stand, "NONSENSE"), "agent")
    agent.vault_lines.append("retry { num_retries = 9 }")
    agent.write_config()
    began = time.monotonic()
    agent.launch("-exit-after-auth")
    wait_until("the agent to give up", lambda: not agent.process.running(), 240)
    assert agent.wait() == 1
    assert time.monotonic() - began > 123
