"""The answers of docs/OPERATING.md that run on PostgreSQL: forgotten users, and users for a replica."""

import contextlib
import re
import subprocess
import time

import pytest

import plain_shell
from daemons import base_env, bin_dir, policy_of
from manual import replace_all
from operating import code
from postgresql import PostgreSql, program
from servers import Process, wait_until

pytestmark = pytest.mark.vault

# The server is shared, so no other test's role may begin with the same eight characters.
LONG_ROLE = "invoice-api-frontend"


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


def test_leftover_and_revived_users_are_dropped(pg_pool):
    pool, task = pg_pool, "PostgreSQL users"
    pool.vault.write(f"{pool.mount}/config/db", {"username_template": ""})  # Vault's own names
    path = copy_role(pool, LONG_ROLE)
    start_agent(pool, f'secret "db" {{ path = "{path}"  grace = "1s"  mint_burst = 10  allow {{ user = "myapp" }} }}')
    listing = code(task, "psql -XAt").replace("notes", LONG_ROLE[:8])

    def current():
        return pool.agent.ask("GET", "secrets/db").json()["data"]

    def users():
        return {name for (name,) in pool.sql("SELECT rolname FROM pg_roles WHERE rolname LIKE 'v-%'")}

    young, old, foreign = (f"v-approle-{role}-4Zr8-{int(time.time()) - hours * 3600}"
                           for role, hours in ((LONG_ROLE[:8], 23), (LONG_ROLE[:8], 25), ("shop", 25)))
    pool.sql("".join(f'CREATE ROLE "{name}";' for name in (young, old, foreign)))
    of_another_login = pool.vault.read(path)["data"]
    revived, before = current(), users()
    sh(pool, listing + code(task, "psql -X -f"))
    assert users() == before - {old} and logs_in(pool, revived)

    sh(pool, "pg_dumpall --roles-only >roles.sql; leasekeeper rotate db")
    wait_until("the old user to be dropped", lambda: not logs_in(pool, revived))
    lost = current()
    pool.sql(f'DROP ROLE "{lost["username"]}"')
    sh(pool, "psql -X -f roles.sql")
    assert logs_in(pool, revived) and not logs_in(pool, lost)

    sh(pool, listing.replace("24", "0") + code(task, "psql -X -f"))
    wait_until("the last rotation to end", lambda: pool.agent.status()["secrets"][0]["state"] == "valid")
    sh(pool, code(task, "leasekeeper rotate"))
    assert not logs_in(pool, revived) and logs_in(pool, current())
    assert users() == before - {old, young, revived["username"], of_another_login["username"]} | {current()["username"]}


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
        command = command.replace(" -- ", " -on-change restart -- ")  # Unlike a real server, the script has no port.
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
