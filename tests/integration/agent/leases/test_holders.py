"""Status names the socket as the holder of a replaced version only if a client read that version there."""

import agent_support
import pytest
from daemons import Agent
from servers import wait_until
from vault import FakeVault

SECRET = """
    listener "unix" {{ address = "@/agent.sock" }}
    secret "db" {{
      path = "database/creds/db"
      grace = "10m"
      allow {{ user = "@UID" }}
      {file}
    }}
"""
FILE = SECRET.format(file='file "@/out" { }')
TEMPLATE = SECRET.format(file="") + agent_support.TEMPLATE


def entry(agent):
    return agent.ask("GET", "status").json()["secrets"][0]


def old_holders(agent):
    """Return the holders of the replaced version, once the file has released it."""
    def settled():
        names = [each["holder"] for each in entry(agent)["holders"] if not each["current"]]
        return None if any(name.startswith(("file:", "template:")) for name in names) else names
    return wait_until("a replaced version that has left the file", settled)


@pytest.mark.parametrize(("config", "reads", "expected"), [
    pytest.param(FILE, False, ["output:(unnamed)"], id="file", marks=pytest.mark.quick),
    pytest.param(TEMPLATE, False, ["output:(unnamed)"], id="template"),
    pytest.param(FILE, True, ["socket:(unnamed)", "output:(unnamed)"], id="file-and-socket"),
    pytest.param(SECRET.format(file=""), True, ["socket:(unnamed)"], id="socket")])
def test_unnamed_readers_are_listed_by_what_they_read(scratch, config, reads, expected):
    with FakeVault(tls=False) as vault:
        agent = Agent(scratch, vault.address).configure(config)
        try:
            agent.start()
            if reads:
                assert agent.ask("GET", "secrets/db").status == 200
            assert agent.ask("POST", "rotate/db").status == 202
            assert old_holders(agent) == expected
            assert entry(agent)["held_by"] == ["(unnamed)"]
            agent.stop()
            assert old_holders(agent.start()) == expected
        finally:
            agent.stop()
