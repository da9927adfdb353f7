"""The PgBouncer recipe of docs/POSTGRESQL.md, run from the page's own text."""

import os
import signal
import subprocess
from pathlib import Path

import pytest
from agent_support import TOP
from postgresql import program
from postgresql_doc import blocks, localise
from servers import Process, free_port, wait_until, write_private


class Recipe:
    def __init__(self, scratch, pool, database):
        self.pool, self.database, self.port, self.processes = pool, database, free_port(), []
        ids = scratch.ids
        self.gid = ids.app_group
        self.dir = Path(scratch.folder(f"{pool.database}-pgbouncer", os.geteuid(), 0o750, gid=self.gid))
        local = {"/run/leasekeeper/out": self.dir, "/etc/leasekeeper": self.dir, "/etc/pgbouncer": self.dir,
                 "6432": self.port, '"postgres"': f'"{self.gid}"', 'grace  = "0s"': 'grace = "0s"\nmint_burst = 100',
                 "notes": database}
        hcl, ini, users, passfile = blocks(pool, "PgBouncer", **local)
        script = localise(pool, (TOP / "docs/examples/pgbouncer-reload.sh").read_text(), **local)
        for name, text in ("ini", ini + "unix_socket_dir =\n"), ("userlist.txt", users), ("pgbouncer-reload.sh", script):
            write_private(self.dir / name, text)
            ids.give(self.dir / name, ids.app, 0o600)
        write_private(self.dir / "pgpass", passfile)
        pool.agent_env = {"PATH": f"{program('psql').parent}:/usr/bin:/bin"}
        self.command = [*ids.prefix(ids.app), scratch.program(program("pgbouncer"), ids.app), str(self.dir / "ini")]
        pool.agent.configure('listener "unix" { address = "@/agent.sock" }\n' + hcl)

    def start(self):
        self.pool.agent.start(self.pool.agent_env)
        wait_until("the template", (self.dir / "pgbouncer.ini").exists)
        self.pgbouncer = self.run("pgbouncer", self.command)
        self.pgbouncer.wait_for("PgBouncer", lambda: "process up" in self.pgbouncer.log_text())
        self.pgbouncer.wait_for("the first reload", lambda: "WAIT_CLOSE" in self.pgbouncer.log_text())

    def run(self, name, command, env=None):
        self.processes.append(Process(name, command, self.dir / f"{name}{len(self.processes)}.log", env))
        return self.processes[-1]

    def app_env(self):
        return {"PGHOST": "127.0.0.1", "PGPORT": str(self.port), "PGDATABASE": self.database, "PGUSER": "app",
                "PGPASSWORD": "app-password"}

    def load(self, *options):
        """Start pgbench, which prints nothing until a query fails or the time is over."""
        script = self.dir / "load.sql"
        if not script.exists():
            script.write_text(f"BEGIN;\nSELECT 1;\n\\sleep 10 ms\n{self.pool.insert};\nCOMMIT;\n\\sleep 10 ms\n")
        return self.run("pgbench", ["setpriv", "--pdeathsig", "KILL", program("pgbench"), "--no-vacuum", "--time=600",
                                    f"--file={script}", *options], self.app_env())

    def psql(self):
        return subprocess.Popen([program("psql"), "-XAtqw"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                                stderr=subprocess.STDOUT, env=self.app_env())

    def logins_in_progress(self):
        env = {**self.app_env(), "PGDATABASE": "pgbouncer", "PGUSER": "leasekeeper", "PGPASSWORD": "reload-password"}
        return subprocess.check_output([program("psql"), "-XAtwc", "SHOW SERVERS"], env=env, text=True).count("|new|")

    def stop(self):
        for process in reversed(self.processes):
            process.stop(signal.SIGKILL)
            print(process.tail(10))
        print(self.pool.agent.log()[-3000:])


@pytest.fixture
def recipe(request, scratch, pg_pool):
    """A parameter names a new, empty database, in place of the pool's."""
    database = getattr(request, "param", pg_pool.database)
    if database != pg_pool.database:
        pg_pool.sql(f'CREATE DATABASE "{database}"')
    recipe = Recipe(scratch, pg_pool, database)
    try:
        recipe.start()
        yield recipe
    finally:
        recipe.stop()


def assert_no_failure(*loads):
    for load in loads:
        assert load.running() and "error" not in load.log_text(), load.log_text()


@pytest.mark.vault
def test_no_query_fails_over_20_rotations_and_an_agent_restart(recipe):
    loads = recipe.load("--client=4"), recipe.load("--connect", "--rate=5")
    print(f"longest drop delay: {max(recipe.pool.rotate_under_load(20)):.2f} s")
    assert_no_failure(*loads)


def test_old_user_lives_until_its_transaction_ends_across_an_agent_restart(recipe):
    pool, session = recipe.pool, recipe.psql()
    print(f"BEGIN; {pool.insert} RETURNING login;", file=session.stdin, flush=True)
    old = session.stdout.readline().strip()
    for step in pool.request_rotation, pool.restart_agent:
        waits = recipe.pgbouncer.log_text().count("WAIT_CLOSE")
        step()
        wait_until("the script to wait", lambda n=waits: recipe.pgbouncer.log_text().count("WAIT_CLOSE") > n)
    assert {recipe.psql().communicate("SELECT session_user")[0].strip(), old} == pool.users()
    assert session.communicate("COMMIT; SELECT login FROM ledger;")[0].strip() == old
    wait_until("the old user to be dropped", lambda: old not in pool.users())


@pytest.mark.parametrize("recipe", ["my-shop"], indirect=True)
def test_script_waits_for_a_database_whose_name_needs_quotes(recipe):
    pool, session, logged = recipe.pool, recipe.psql(), "WAIT_CLOSE 'my-shop' command issued"
    print("BEGIN; SELECT session_user;", file=session.stdin, flush=True)
    old, waits = session.stdout.readline().strip(), recipe.pgbouncer.log_text().count(logged)
    pool.request_rotation()
    wait_until("the script to wait", lambda: recipe.pgbouncer.log_text().count(logged) > waits)
    assert old in pool.users() and session.communicate("SELECT session_user; COMMIT;")[0].strip() == old
    wait_until("the old user to be dropped", lambda: old not in pool.users())
    assert {recipe.psql().communicate("SELECT session_user")[0].strip()} == pool.users()


def test_no_query_fails_if_the_reload_aborts_a_server_login(recipe):
    pool, loads = recipe.pool, [recipe.load("--client=2")]
    old = pool.wait_for_commit()
    pool.server.process.send(signal.SIGSTOP)  # New logins hang, and open sessions continue.
    try:
        loads.append(recipe.load("--client=6"))
        wait_until("a login in progress", recipe.logins_in_progress)
        pool.request_rotation()
        wait_until("the aborted login", lambda: "connect string changed" in recipe.pgbouncer.log_text())
        # Only a client that arrives after the other connections have closed is at risk.
        wait_until("the next login", recipe.logins_in_progress)
        clients = recipe.pgbouncer.log_text().count("user=app")
        loads.append(recipe.load())
        wait_until("that client", lambda: recipe.pgbouncer.log_text().count("user=app") > clients)
    finally:
        pool.server.process.send(signal.SIGCONT)
    pool.wait_for_commit(other_than={old})
    assert_no_failure(*loads)


@pytest.mark.root
def test_old_user_stays_while_pgbouncer_cannot_read_the_new_file(recipe):
    pool = recipe.pool
    (old,) = pool.users()
    recipe.dir.chmod(0o700)
    pool.request_rotation()
    pool.agent.wait_log("PgBouncer has not loaded")
    assert recipe.psql().communicate("SELECT session_user")[0].strip() == old
    recipe.dir.chmod(0o750)
    wait_until("the old user to be dropped", lambda: old not in pool.users())


def test_rotation_recovers_after_the_old_user_is_gone(recipe):
    pool = recipe.pool
    old = pool.users()
    pool.vault.write(f"sys/leases/revoke-prefix/{pool.path}", {"sync": True})
    pool.request_rotation()
    wait_until("a query as a new user", lambda: recipe.psql().communicate("SELECT session_user")[0].strip() in pool.users() - old)


def test_verify_notices_a_revocation(recipe):
    pool = recipe.pool
    old = pool.users()
    pool.vault.write(f"sys/leases/revoke-prefix/{pool.path}", {"sync": True})
    wait_until("a new user", lambda: pool.users() - old, 90, 0.5)
    wait_until("a query as that user", lambda: recipe.psql().communicate("SELECT session_user")[0].strip() in pool.users() - old, 90)
