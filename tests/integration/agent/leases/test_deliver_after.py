"""deliver_after on a real PostgreSQL replica that lags. tests/sim/test_deliver_after.c has the rules."""

import collections
import contextlib
import os
import subprocess
import sys
import urllib.request

import pytest
from daemons import Agent, base_env, bin_dir
from postgresql import PostgreSql, program
from servers import free_port, wait_until
from vault import FakeVault

LAG = "3s"
DELAY = 'deliver_after = "8s"'
FILE = 'file "@/db.conf" { format = "pg_service" }'

# It logs in for each request, and responds with the name of its user.
SERVER = """
import http.server, os, subprocess, sys

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        login = subprocess.run(sys.argv[1:], capture_output=True)
        self.send_response(500 if login.returncode else 200)
        self.send_header("Content-Length", len(login.stdout))
        self.end_headers()
        self.wfile.write(login.stdout)

http.server.ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()
"""


@pytest.fixture
def login(scratch, pg_pool):
    """The command that logs in on a lagging replica and prints its user."""
    replica = PostgreSql(scratch, f"replica-{pg_pool.database}")
    replica.follow(pg_pool.server)
    try:
        replica.start(f"recovery_min_apply_delay={LAG}")
        yield [str(program("psql")), "-XAtqw", "-h", pg_pool.host, "-p", str(replica.port), "-d", pg_pool.database,
               "-c", "SELECT session_user FROM ledger UNION SELECT session_user"]
    finally:
        replica.stop()


def user_from_file(pool, login):
    """Return the user that logs in with the agent's file, or "" if the replica refuses it."""
    env = {"PGSERVICEFILE": str(pool.agent.dir / "db.conf"), "PGSERVICE": "leasekeeper"}
    return subprocess.run(login, env=env, capture_output=True, text=True, check=False).stdout.strip()


def users_during_rotation(pool, read_user):
    """Return how often each user was seen, from before a rotation until its new user works and the old one is dropped."""
    (old,) = pool.users()
    seen = collections.Counter([read_user()])

    def is_over():
        user = read_user()
        seen[user] += 1
        return user != old and pool.users() == {user}

    pool.request_rotation()
    wait_until("the rotation", is_over)
    return seen


@pytest.mark.slow
@pytest.mark.ci
def test_lagging_replica_refuses_no_delivered_user(pg_pool, login):
    pg_pool.start_agent(f"{FILE}\n{DELAY}", grace="1s")
    seen = users_during_rotation(pg_pool, lambda: user_from_file(pg_pool, login))
    assert "" not in seen and len(seen) == 2, seen

    # Without the key, the same replica refuses the new user.
    assert pg_pool.agent.edit(DELAY, "").ask("POST", "reload").status == 200
    assert "" in users_during_rotation(pg_pool, lambda: user_from_file(pg_pool, login))


@contextlib.contextmanager
def relayed_server(pool, login):
    """Yield the URL and the log of a server under exec -overlap."""
    address, log = f"127.0.0.1:{free_port()}", pool.agent.dir / "exec.log"
    command = [os.path.join(bin_dir(), "leasekeeper"), "-socket", pool.socket, "exec", "-relay", f"PORT={address}", "-overlap", "/",
               "-env", "PGUSER=db.username", "-env", "PGPASSWORD=db.password", "--", sys.executable, "-c", SERVER, *login]
    with log.open("w") as output, subprocess.Popen(command, env=base_env(), stdout=output, stderr=output) as process:
        try:
            wait_until("the first check", lambda: "GET / " in log.read_text())
            yield f"http://{address}/", log
        finally:
            process.terminate()
            print(log.read_text())


@pytest.mark.slow
@pytest.mark.ci
def test_overlap_starts_its_new_process_only_after_the_wait(pg_pool, login):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    pg_pool.start_agent(DELAY)
    with relayed_server(pg_pool, login) as (url, log):
        def request():
            with opener.open(url, timeout=60) as response:
                return response.read().decode().strip()

        assert len(users_during_rotation(pg_pool, request)) == 2
        assert '" 500 ' not in log.read_text()  # No check failed either.
    assert pg_pool.agent.ask("GET", "health").json()["status"] == "ok"


@pytest.fixture
def agent(scratch):
    with FakeVault(tls=False) as vault:
        agent = Agent(scratch, vault.address)
        yield agent
        assert agent.stop() == 0


def configure(agent, path, delay):
    return agent.configure(f'listener "unix" {{ address = "@/agent.sock" }}\n'
                           f'secret "app" {{\n path = "{path}"\n deliver_after = "{delay}"\n allow {{ user = "@UID" }}\n}}\n')


def rotate(agent):
    return subprocess.run([os.path.join(bin_dir(), "leasekeeper"), "-socket", agent.socket, "rotate", "app"], env=base_env(),
                          capture_output=True, text=True, check=False, timeout=120)


@pytest.mark.quick
def test_key_on_a_secret_without_a_lease_is_reported_once(agent):
    configure(agent, "kv/notes/dbinfo", "10m").start()
    assert rotate(agent).returncode == 0
    assert agent.log().count("deliver_after has no effect") == 1


@pytest.mark.slow
def test_wait_does_not_count_towards_the_time_limit_of_rotate(agent):
    configure(agent, "database/creds/db", "1s").start()
    before = agent.versions()["app"]
    assert agent.edit('"1s"', '"33s"').ask("POST", "reload").status == 200
    done = rotate(agent)
    assert (done.returncode, agent.versions()["app"]) == (0, before + 1), done.stderr
