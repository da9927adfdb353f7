"""The agent reports each lease's grace period to consumers, and logs why a consumer rejects a version."""

import contextlib

import pytest
from daemons import Agent
from servers import wait_until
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


@pytest.mark.slow
def test_only_a_running_consumer_hides_a_denial(scratch):
    """A consumer that has hung up counts for 15 s. The others were last heard before that, by a 304 of either kind."""
    names = ("watch", "long-poll", "poll")
    with FakeVault(tls=False) as vault:
        blocks = "".join(f'secret "{name}" {{\n path = "kv/{name}"\n allow {{ user = "@UID" }}\n}}\n' for name in names)
        for name in names:
            vault.model.kv[f"kv/{name}"] = {"password": name}
        agent = Agent(scratch, vault.address).configure('listener "unix" { address = "@/agent.sock" }\n' + blocks).start()
        versions = agent.versions()

        def post(name, what, consumer):
            assert agent.ask("GET", f"secrets/{name}?consumer={consumer}").status == 200
            body = {"version": versions[name], "consumer": consumer, "reason": "denied"}
            assert agent.ask("POST", f"secrets/{name}/{what}", body).status in {202, 204}

        def hang_up(name):
            connection = daemons.UnixConnection(agent.socket)
            connection.request("GET", f"/agent/v1/watch?name={name}&consumer={name}")
            with contextlib.closing(connection), connection.getresponse() as stream:
                assert stream.status == 200
            agent.status()  # The agent has noticed the end of the stream by the time that it responds.

        def degraded():
            return {secret["name"] for secret in agent.status()["secrets"] if secret["state"] == "degraded"}

        for name in names:
            post(name, "ack", name)
            post(name, "reject", "broken")
        hang_up("poll")
        assert agent.ask("GET", f"secrets/poll?consumer=poll&after={versions['poll']}").status == 304
        assert agent.ask("GET", f"secrets/long-poll?consumer=long-poll&after={versions['long-poll']}&wait=1s").status == 304
        hang_up("watch")
        assert wait_until("a refused version", degraded, step=0.2) == {"watch"}
        agent.stop()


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
