"""The answers of docs/OPERATING.md that run on PostgreSQL: forgotten users, and users for a replica."""

import contextlib
import re
import subprocess

import pytest

import plain_shell
from daemons import base_env, bin_dir, policy_of
from manual import replace_all
from operating import code, output_of
from pool_fixture import PoolFixture
from postgresql import PostgreSql, program
from servers import Process, wait_until

pytestmark = pytest.mark.vault

TASK = "PostgreSQL users"
# A user's name has only the first eight characters of its role's name, so these two roles' users look alike.
ROLE, SIMILAR_ROLE = "invoice-api", "invoice-reports"
UNSEALED = "post-unseal setup complete"


def environment(pool):
    """Return the variables of an administrator's shell."""
    return {**base_env(), "PATH": f"{bin_dir()}:{program('psql').parent}:/usr/bin:/bin", "LEASEKEEPER_SOCKET": pool.socket,
            "PGHOST": pool.server.folder, "PGPORT": str(pool.port), "PGUSER": "postgres"}


def sh(pool, script):
    done = subprocess.run(plain_shell.arguments(script), env=environment(pool), cwd=pool.agent.dir, capture_output=True,
                          text=True, check=False, timeout=120)
    assert done.returncode == 0, f"{script}\n{done.stderr}"
    return done.stdout


def copy_role(pool, name):
    """Return the path of a new role like the fixture's."""
    pool.vault.write(f"{pool.mount}/roles/{name}", pool.vault.read(f"{pool.mount}/roles/app")["data"])
    return f"{pool.mount}/creds/{name}"


def start_agent(pool, blocks):
    agent = pool.agent.configure('listener "unix" { address = "@/agent.sock" }\n' + blocks.replace("myapp", "@UID"))
    pool.vault.write(f"sys/policies/acl/{pool.mount}", {"policy": policy_of(agent.config_file)})
    agent.start()


def logs_in(pool, user):
    command = [program("psql"), "-Xh", pool.host, "-p", str(pool.port), "-U", user["username"], "-c", "TABLE ledger", pool.database]
    done = subprocess.run(command, env={"PGPASSWORD": user["password"]}, capture_output=True, text=True, check=False, timeout=60)
    assert done.returncode == 0 or re.search("authentication failed|role .* does not exist", done.stderr), done.stderr
    return done.returncode == 0


@contextlib.contextmanager
def open_session(pool, user):
    """Yield a function that returns whether this session can still read a table."""
    command = [program("psql"), "-XAtqh", pool.host, "-p", str(pool.port), "-U", user["username"], pool.database]
    with subprocess.Popen(command, env={"PGPASSWORD": user["password"]}, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, text=True) as psql:
        def works():
            print("SELECT 'works' FROM (SELECT count(*) FROM ledger) AS t;", file=psql.stdin, flush=True)
            return psql.stdout.readline() == "works\n"

        assert works()
        yield works


class Site:
    """A server of its own, because the query drops the users of every role. The agent keeps a user of each of two roles alive."""

    def __init__(self, scratch, bao, server):
        pool = self.pool = PoolFixture(scratch, bao, server)
        pool.vault.write(f"{pool.mount}/config/db", {"username_template": ""})  # Vault's own names
        creation = pool.vault.read(f"{pool.mount}/roles/app")["data"]["creation_statements"]
        pool.vault.write(f"{pool.mount}/roles/app", {"default_ttl": "15s", "creation_statements": [
            statement.replace(" IN ROLE", " VALID UNTIL '{{expiration}}' IN ROLE") for statement in creation]})
        start_agent(pool, "".join(
            f'secret "{name}" {{ path = "{copy_role(pool, role)}"  grace = "1s"  mint_burst = 10  allow {{ user = "myapp" }} }}\n'
            for name, role in (("db", ROLE), ("similar", SIMILAR_ROLE))))

    def get(self, name):
        return self.pool.agent.ask("GET", f"secrets/{name}").json()["data"]

    def users(self):
        return {name for (name,) in self.pool.sql("SELECT rolname FROM pg_roles WHERE rolname LIKE 'v-%'")}

    def wait_for_one_ttl(self, forgotten):
        wait_until("the forgotten password to expire", lambda: not logs_in(self.pool, forgotten))
        assert forgotten["username"] in self.users()

    def assert_query_leaves(self, *others):
        """Run the query twice. Only the agent's two users and `others` may remain, and the output must list them."""
        live = [self.get("db"), self.get("similar")]
        for _ in range(2):
            shown = sh(self.pool, code(TASK, "psql"))
            assert self.users() == set(re.findall(r"^ (v-\S+)", shown, re.M)) == {*(user["username"] for user in live), *others}
            assert all(logs_in(self.pool, user) for user in live)


@contextlib.contextmanager
def new_site(scratch, bao, name):
    with contextlib.ExitStack() as cleanup:
        server = PostgreSql(scratch, name)
        cleanup.callback(server.stop)
        server.start()
        site = Site(scratch, bao, server)
        cleanup.callback(site.pool.stop)
        yield site


def test_user_that_a_restore_has_revived_is_dropped_and_live_users_stay(scratch, pair):
    with new_site(scratch, pair.bao, "postgresql-revived") as site:
        pool, revived, similar = site.pool, site.get("db"), site.get("similar")
        handmade, without_expiry = "v-reports", f"v-approle-invoice--{'a' * 20}-1700000000"
        pool.sql(f"""CREATE ROLE "{handmade}" VALID UNTIL '2020-01-01'; CREATE ROLE "{without_expiry}";""")
        sh(pool, "pg_dumpall --roles-only >roles.sql; leasekeeper rotate db && leasekeeper wait -strict db")
        pool.sql(f'DROP ROLE "{site.get("db")["username"]}"')
        sh(pool, "psql -X -f roles.sql")
        assert logs_in(pool, revived) and not logs_in(pool, site.get("db"))

        with open_session(pool, revived) as revived_works, open_session(pool, similar) as similar_works:
            sh(pool, code(TASK, "leasekeeper rotate"))
            site.wait_for_one_ttl(revived)
            assert revived_works()
            site.assert_query_leaves(handmade, without_expiry)
            wait_until("the dropped user's session to end", lambda: not revived_works())
            assert similar_works()
        assert site.get("similar") == similar


@pytest.mark.slow
def test_user_that_a_restored_vault_has_forgotten_is_dropped_and_live_users_stay(scratch, own_stand):
    bao = own_stand.bao
    with new_site(scratch, bao, "postgresql-forgotten") as site:
        pool = site.pool
        snapshot, setups = pool.agent.dir / "snapshot", bao.process.log_text().count(UNSEALED)
        own_stand.make_agent()  # output_of() takes its paths from the stand's agent.
        output_of(own_stand, f"vault operator raft snapshot save {snapshot}")
        sh(pool, "leasekeeper rotate db && leasekeeper wait -strict db")
        forgotten = site.get("db")
        output_of(own_stand, f"vault operator raft snapshot restore {snapshot}")
        wait_until("the restore", lambda: bao.process.log_text().count(UNSEALED) > setups)
        assert logs_in(pool, forgotten)

        sh(pool, code("from a snapshot", "leasekeeper relogin") + "leasekeeper wait -strict")
        similar = site.get("similar")
        sh(pool, code(TASK, "leasekeeper rotate") + " && leasekeeper wait -strict")
        site.wait_for_one_ttl(forgotten)
        site.assert_query_leaves()
        assert site.get("similar") == similar


@pytest.mark.slow
def test_program_has_users_on_a_primary_and_a_lagging_replica(scratch, pg_pool):
    pool, task, replica = pg_pool, "primary and a replica", PostgreSql(scratch, "postgresql-lagging")
    start_agent(pool, f'secret "db" {{ path = "{pool.path}"  mint_burst = 10  allow {{ user = "myapp" }} }}\n' + replace_all(
        code(task, "secret "), {"database/creds/replica": copy_role(pool, "replica"), "allow {": "mint_burst = 10  allow {"}))
    query = f'-XAtc "SELECT session_user FROM (SELECT count(*) FROM ledger) AS t" -h {pool.host} {pool.database}'
    (pool.agent.dir / "myapp").write_text(f"""
        echo started $(PGPASSWORD=$DB_PASSWORD psql -U "$DB_USER" -p {pool.port} {query}) \\
            $(PGPASSWORD=$REPLICA_PASSWORD psql -U "$REPLICA_USER" -p {replica.port} {query})
        exec sleep 600""")

    with contextlib.ExitStack() as cleanup:
        cleanup.callback(replica.stop)
        replica.follow(pool.server)
        replica.start("recovery_min_apply_delay=2s")
        command = "exec " + code(task, "leasekeeper exec").replace("/opt/myapp", f"sh {pool.agent.dir}/myapp")
        job = Process("program", ["sh", "-c", command], pool.agent.dir / "program.log", environment(pool))
        cleanup.callback(job.stop)

        def changes_at_start(number):
            """Return whether the user on the primary, and the one on the replica, differ from those of the previous start."""
            def starts():
                return [line.split() for line in re.findall(r"^started(.*)\n", job.log_text(), re.M)]
            job.wait_for(f"start {number}", lambda: len(starts()) >= number, 120)
            previous, users = [["", ""], *starts()][number - 1:number + 1]
            assert len(users) == 2, job.log_text()
            return [old != new for old, new in zip(previous, users, strict=True)]

        assert changes_at_start(1) == [True, True]
        for role, ttl in (("app", "50s"), ("replica", "70s")):
            pool.vault.write(f"{pool.mount}/roles/{role}", {"default_ttl": ttl, "max_ttl": ttl})
        sh(pool, code(task, "leasekeeper rotate"))
        assert changes_at_start(2) == [True, True]
        assert [changes_at_start(3), changes_at_start(4)] == [[True, False], [False, True]]
