"""The agent reports each lease's grace period to consumers, and logs why a consumer rejects a version."""

import pytest
from daemons import Agent
import daemons
from vault import FakeVault


@pytest.fixture
def start(scratch):
    with FakeVault(tls=False) as vault:
        agent = Agent(scratch, vault.address)

        def start(grace="30s", ttl=3600):
            vault.model.lease_ttl = ttl
            return agent.configure(f"""
                listener "unix" {{ address = "@/agent.sock" }}
                secret "db" {{
                  path = "database/creds/db"
                  grace = "{grace}"
                  allow {{ user = "@UID" }}
                }}""").start()

        yield start
        agent.stop()


def reject(agent, version, reason):
    connection = daemons.UnixConnection(str(agent.dir / "agent.sock"))
    body = {"version": version, "consumer": "app", "reason": reason}
    return daemons.ask(connection, "POST", "/agent/v1/secrets/db/reject", body).status


def rejections(agent):
    return [line for line in agent.log().splitlines() if "rejected name=" in line]


@pytest.mark.parametrize(("grace", "ttl", "expected"), [("30s", 3600, 30000), ("30s", 101, 20200), ("0s", 3600, 0)])
def test_grace_period_is_limited_to_a_fifth_of_the_ttl(start, grace, ttl, expected):
    assert start(grace, ttl).ask("GET", "secrets/db").json()["grace_ms"] == expected


def test_reason_is_logged_once_on_one_short_line(start):
    agent = start()
    secret = agent.ask("GET", "secrets/db?consumer=app").json()
    assert reject(agent, secret["version"] + 1, "wrong version") == 409
    for _ in range(3):
        assert reject(agent, secret["version"], f"no grant for {secret['data']['username']}\nsecond line" + " again" * 1000) == 202
    (line,) = rejections(agent)
    assert f"name=db version={secret['version']} " in line
    assert "consumer=app " in line
    assert f"no grant for {secret['data']['username']}" in line
    assert "second line" in line
    assert 0 < line.count("again") < 40


def test_reason_that_quotes_the_password_is_withheld(start):
    agent = start()
    secret = agent.ask("GET", "secrets/db?consumer=app").json()
    assert reject(agent, secret["version"], f"cannot connect to mysql://app:{secret['data']['password']}@db") == 202
    (line,) = rejections(agent)
    assert "withheld" in line
    assert secret["data"]["password"] not in agent.log()


def test_encoded_password_is_masked_in_the_reason(start):
    agent = start()
    secret = agent.ask("GET", "secrets/db?consumer=app").json()
    assert reject(agent, secret["version"], "cannot connect with " + secret["data"]["password"].encode().hex()) == 202
    (line,) = rejections(agent)
    assert 'reason="cannot connect with *"' in line
