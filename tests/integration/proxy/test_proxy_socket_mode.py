"""If only its mode guards the proxy's socket, that mode follows the umask, as it does with Vault Agent."""

import os
import socket

import pytest
from agent_support import socket_activation
from daemons import Agent
from vault import FakeVault

OPEN = "api_proxy { use_auto_auth_token = true }\n"
ALLOW = 'allow { user = "@UID" }'
PROXY = f'proxy "p" {{\n {ALLOW}\n path "kv/*" {{ capabilities = ["read"] }}\n}}\n'
SECRET = f'secret "db" {{\n path = "database/creds/db"\n {ALLOW}\n}}\n'


@pytest.fixture
def agent(scratch):
    before = os.umask(0o022)
    with FakeVault(tls=False) as vault:
        agent = Agent.as_vault(scratch, vault.address)
        yield agent
        agent.stop()
    os.umask(before)


def listener(keys=""):
    return f'listener "unix" {{\n address = "@/agent.sock"\n tls_disable = true\n {keys}\n}}\n'


def mode_of(agent):
    return os.stat(agent.socket).st_mode & 0o777


@pytest.mark.quick
@pytest.mark.parametrize(("text", "umask", "mode"), [
    (OPEN + listener(), 0o022, 0o640),
    (OPEN + listener(), 0o077, 0o600),
    (OPEN + listener(), 0, 0o660),
    (OPEN + listener('socket_mode = "0660"'), 0o022, 0o660),
    (OPEN + listener(f'socket_group = "{os.getegid()}"'), 0o022, 0o660),
    (OPEN + listener() + PROXY, 0o022, 0o660),
    (OPEN + listener() + SECRET, 0o022, 0o660),
], ids=["usual umask", "strict umask", "no umask", "socket_mode", "socket_group", "proxy block", "secret block"])
def test_umask_applies_only_if_nothing_else_decides(agent, text, umask, mode):
    os.umask(umask)
    assert mode_of(agent.configure(text).start()) == mode


def test_socket_of_a_unit_keeps_its_mode_without_a_warning(agent):
    agent.prefix += socket_activation(agent.socket)
    agent.configure(OPEN + listener()).launch().wait_log("agent.sock as 3")
    os.chmod(agent.socket, 0o660)
    agent.process.wait_for("health", lambda: agent.health() == 200)
    assert mode_of(agent) == 0o660 and "mode" not in agent.log(), agent.log()


@pytest.mark.quick
def test_check_warns_while_the_group_can_still_connect(agent):
    with socket.socket(socket.AF_UNIX) as earlier:
        earlier.bind(agent.socket)
    os.chmod(agent.socket, 0o660)
    assert "changes from 0660 to 0640" not in agent.configure(OPEN + listener('socket_mode = "0660"')).check().stdout
    result = agent.configure(OPEN + listener()).check()
    assert result.returncode == 0 and "changes from 0660 to 0640" in result.stdout
    assert "changes from" not in agent.start().check().stdout
