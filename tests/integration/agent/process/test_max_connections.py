"""At max_connections, both the refused client and the log name that key."""

import contextlib
import socket

import pytest
from daemons import Agent
from servers import wait_until
from vault import FakeVault

pytestmark = pytest.mark.quick
LIMIT = 8


def test_refusal_names_max_connections(scratch):
    def connect():
        client = clients.enter_context(socket.socket(socket.AF_UNIX))
        client.settimeout(60)
        client.connect(str(agent.dir / "app.sock"))
        return client

    with FakeVault(tls=False) as vault, contextlib.ExitStack() as clients:
        agent = Agent(scratch, vault.address).configure(
            f'limits {{ max_connections = {LIMIT} }}\nlistener "unix" {{ address = "@/agent.sock" }}\n'
            'listener "unix" { address = "@/app.sock"  role = "consumers_only" }\n'
            'secret "db" {\n path = "database/creds/db"\n allow { user = "@UID" }\n}\n').start()
        for _ in range(LIMIT):
            connect()
        for _ in range(3):
            with connect().makefile() as refused:
                response = refused.read()
            assert response.startswith("HTTP/1.1 503") and "raise max_connections" in response
        assert agent.log().count("raise max_connections") == 1
        clients.close()
        agent.socket = str(agent.dir / "app.sock")
        wait_until("a free place", lambda: agent.health() == 200)
        assert agent.stop() == 0
