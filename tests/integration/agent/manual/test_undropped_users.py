"""The procedures of docs/LEAKS.md and the answer to LeaseNotRevoked, with a role that cannot drop its users."""

import subprocess
from pathlib import Path

import pymysql
import pytest

import plain_shell
from daemons import base_env, bin_dir
from manual import blocks_in, section_of
from postgresql import program
from programs import bao_program
from servers import wait_until

pytestmark = pytest.mark.vault

REVOKE_FIRST, ROTATE_FIRST, _ = blocks_in(section_of("docs/LEAKS.md", "password has leaked"))
# By default, a renewal sets VALID UNTIL in PostgreSQL, which would lock the user out at the lease's expiry.
BROKEN = {"revocation_statements": ["CALL missing_procedure('{{name}}')"], "renew_statements": ["SELECT 1"]}


class Site:
    def __init__(self, pool, bao, ttl):
        self.pool, self.role = pool, f"{pool.mount}/roles/app"
        self.original = pool.vault.read(self.role)["data"]
        self.set_role(default_ttl=ttl, max_ttl=ttl, **BROKEN)
        pool.start_agent(grace="1s")
        self.leaked = self.served()
        (pool.agent.dir / "bin").mkdir()
        (pool.agent.dir / "bin/vault").symlink_to(Path(bao_program()).resolve())
        self.env = {**base_env(), "LEASEKEEPER_SOCKET": pool.socket, "VAULT_ADDR": bao.address, "VAULT_CACERT": bao.ca_file,
                    "VAULT_TOKEN": pool.vault.token}
        self.env["PATH"] = f"{pool.agent.dir}/bin:{bin_dir()}:{self.env['PATH']}"
        wait_until("the agent to pass wait", lambda: self.succeeds("leasekeeper wait -timeout 0"))

    def set_role(self, **changes):
        self.pool.vault.write(self.role, {**self.original, **changes})

    def served(self):
        return self.pool.agent.ask("GET", "secrets/db").json()["data"]

    def succeeds(self, script, timeout="60s"):
        script = script.replace("database/creds/notes", self.pool.path).replace("-timeout 5m", f"-timeout {timeout}")
        return subprocess.run(plain_shell.arguments(script), env=self.env, check=False, timeout=120).returncode == 0

    def admits(self, login):
        pool = self.pool
        if pool.is_postgresql:
            command = [program("psql"), "-Xw", "-h", pool.host, "-p", str(pool.port), "-U", login["username"], "-c", "", pool.database]
            return subprocess.run(command, env={"PGPASSWORD": login["password"]}, check=False).returncode == 0
        try:
            pymysql.connect(host=pool.host, port=pool.port, user=login["username"], password=login["password"]).close()
        except pymysql.OperationalError:
            return False
        return True

    def unrevoked(self):
        return self.pool.agent.ask("GET", "status").json()["secrets"][0]["unrevoked"]


@pytest.fixture(params=["pg_pool", "mysql_pool"])
def pool(request):
    return request.getfixturevalue(request.param)


def test_neither_procedure_succeeds_until_the_role_is_repaired(pool, pair):
    site = Site(pool, pair.bao, "1h")
    assert not site.succeeds(REVOKE_FIRST)
    assert not site.succeeds(ROTATE_FIRST, timeout="3s")
    wait_until("the failed revocation", site.unrevoked)
    assert site.admits(site.leaked)

    site.set_role()
    assert site.succeeds(ROTATE_FIRST)
    assert not site.admits(site.leaked)
    assert site.admits(site.served())


@pytest.mark.slow
def test_expiry_and_restart_do_not_hide_the_user(pool, pair):
    site = Site(pool, pair.bao, "20s")
    wait_until("the replacement at max_ttl", lambda: site.served() != site.leaked)
    site.set_role(**BROKEN)
    wait_until("a lease with the long TTL", lambda: site.succeeds("leasekeeper rotate db"))
    wait_until("the expiry", lambda: site.succeeds("leasekeeper status | grep -q 'cannot be revoked and expired'"))
    pool.restart_agent()
    assert not site.succeeds(ROTATE_FIRST, timeout="12s")
    assert not site.succeeds("leasekeeper health -strict")
    assert site.admits(site.leaked)

    site.set_role()
    assert site.succeeds(ROTATE_FIRST)
    assert not site.admits(site.leaked)
    assert site.succeeds("leasekeeper health -strict")


def test_forced_revocation_ends_the_alarm_for_a_user_that_was_dropped_by_hand(mysql_pool, pair):
    site = Site(mysql_pool, pair.bao, "1h")
    (lease,) = mysql_pool.vault.read(f"sys/leases/lookup/{mysql_pool.path}?list=true")["data"]["keys"]
    assert site.succeeds("leasekeeper rotate db")
    wait_until("the failed revocation", site.unrevoked)
    mysql_pool.sql(f"DROP USER '{site.leaked['username']}'")
    assert site.succeeds(f"vault lease revoke -force -prefix database/creds/notes/{lease}")
    assert site.succeeds("leasekeeper wait -strict -timeout 5m db && leasekeeper health -strict")
    assert site.admits(site.served())
