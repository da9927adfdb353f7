"""Dynamic PostgreSQL roles: ownership and revocation."""

import json
import subprocess

import pytest
from postgresql import program
from servers import wait_until

pytestmark = pytest.mark.vault


def psql(pool, credentials):
    return subprocess.Popen([program("psql"), "-XAtqw", "-h", pool.host, "-p", str(pool.port), pool.database], text=True,
                            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                            env={"PGUSER": credentials["username"], "PGPASSWORD": credentials["password"]})


def test_replaced_role_is_dropped_although_it_created_a_table(pg_pool):
    pg_pool.start_agent('file "@/db.json" { }')
    old = json.loads(pg_pool.agent.read("db.json"))
    session = psql(pg_pool, old)
    session.stdin.write(f"CREATE TABLE created (x int); DISCARD ALL; CREATE TABLE after_reset (x int); {pg_pool.insert};\n")
    session.stdin.flush()
    wait_until("the row", pg_pool.rows)

    pg_pool.vault.write(f"sys/leases/revoke-prefix/{pg_pool.path}", {"sync": True})
    assert pg_pool.users() == set()
    assert "terminating connection" in session.communicate("SELECT 1;\n")[0]
    assert "password authentication failed" in psql(pg_pool, old).communicate("")[0]

    pg_pool.request_rotation()
    wait_until("new credentials", lambda: json.loads(pg_pool.agent.read("db.json")) != old)
    new = json.loads(pg_pool.agent.read("db.json"))
    assert psql(pg_pool, new).communicate("DROP TABLE created, after_reset; SELECT login FROM ledger;")[0] == old["username"] + "\n"
