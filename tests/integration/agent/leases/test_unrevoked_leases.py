"""A replaced lease that cannot be revoked is reported in status, explain, health and the metrics."""

import subprocess

import pytest
from daemons import Agent, base_env, bin_dir
from servers import wait_until
from vault import FakeVault

LISTENER = 'listener "unix" { address = "@/agent.sock" }\non_hup = "reload"\n'
SECRET = 'secret "{name}" {{\n path = "{path}"\n grace = "1s"\n allow {{ user = "@UID" }}\n}}\n'
DB = SECRET.format(name="db", path="database/creds/db")


@pytest.fixture
def vault():
    with FakeVault(tls=False) as fake:
        yield fake


@pytest.fixture
def agent(scratch, vault):
    agent = Agent(scratch, vault.address)
    yield agent
    agent.stop()


def cli(agent, *args):
    command = [f"{bin_dir()}/leasekeeper", "-socket", str(agent.dir / "agent.sock"), *args]
    return subprocess.run(command, env=base_env(), capture_output=True, text=True, check=True, timeout=60).stdout


def entry(agent):
    return agent.ask("GET", "status").json()["secrets"][0]


def health(agent):
    return agent.ask("GET", "health").json()


def metric(agent):
    return [line for line in agent.ask("GET", "metrics").text.splitlines() if line.startswith("leasekeeper_unrevoked_leases")]


def rotate_until_unrevoked(agent):
    old = entry(agent)["version"]
    assert agent.ask("POST", "rotate/db").status == 202
    (lease,) = wait_until("a failed revocation", lambda: entry(agent)["unrevoked"], 30)
    assert lease["version"] == old
    assert lease["expires_at"] > entry(agent)["issued_at"]
    for args in (["status"], ["explain", "db"]):
        assert f"the lease of version {old} cannot be revoked and expires in " in cli(agent, *args)
    return lease


def test_postgresql_role_that_owns_a_table_is_reported_until_it_is_dropped(pg_pool):
    agent = pg_pool.agent.configure(LISTENER + SECRET.format(name="db", path=pg_pool.path)).start()
    (user,) = pg_pool.users()
    pg_pool.sql(f'CREATE TABLE mine (x int); ALTER TABLE mine OWNER TO "{user}"')

    lease = rotate_until_unrevoked(agent)
    assert lease["reason"] == "failing"
    assert "cannot be dropped" in lease["error"]
    assert user in pg_pool.users()
    assert health(agent)["status"] == "degraded"
    assert "db: a replaced lease cannot be revoked" in cli(agent, "health")
    assert metric(agent) == ['leasekeeper_unrevoked_leases{secret="db",reason="failing"} 1']

    pg_pool.sql("DROP TABLE mine")
    wait_until("the revocation", lambda: not entry(agent)["unrevoked"], 90)
    assert user not in pg_pool.users()
    assert health(agent) == {"status": "ok", "reasons": []}
    assert metric(agent) == []


def test_forbidden_revocation_is_reported_but_healthy_also_after_a_restart(agent, vault):
    vault.script("sys/leases/revoke", [{"status": 403, "body": {"errors": ["permission denied"]}, "forever": True}])
    agent.configure(LISTENER + DB).start()
    lease = rotate_until_unrevoked(agent)
    assert (lease["reason"], lease["error"]) == ("forbidden", "the policy forbids sys/leases/revoke")
    assert health(agent) == {"status": "ok", "reasons": []}

    agent.stop()
    agent.start()
    assert [item["version"] for item in entry(agent)["unrevoked"]] == [lease["version"]]
    assert health(agent) == {"status": "ok", "reasons": []}
    assert metric(agent) == ['leasekeeper_unrevoked_leases{secret="db",reason="forbidden"} 1']


def test_failing_revocation_of_a_removed_secret_is_reported(agent, vault):
    vault.script("sys/leases/revoke", [{"status": 400, "body": {"errors": ["role is in use"]}, "forever": True}])
    other = SECRET.format(name="other", path="database/creds/other")
    agent.configure(LISTENER + DB + other).start()
    agent.configure(LISTENER + other)
    assert agent.ask("POST", "reload").status == 200
    (reason,) = wait_until("a failed revocation", lambda: health(agent)["reasons"], 60)
    assert reason.startswith("db: a replaced lease cannot be revoked")
    assert "role is in use" in reason
    assert metric(agent) == ['leasekeeper_unrevoked_leases{secret="db",reason="failing"} 1']
