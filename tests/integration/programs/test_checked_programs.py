"""An HTTPS server, a gRPC server and a queue worker lose nothing in rotations, if they are started as docs/RECIPES.md says."""

import fcntl
import re
import socket
import subprocess
import time

import pytest

from checked_programs import CHECKED, Celery, GrpcWithPermanentConnection, Uvicorn, check_script, create_notes
from daemons import base_env
from program_table import ROTATIONS, for_rows
from rotations import (
    follow_two_scheduled_rotations,
    late_user,
    rotate_to_user_without_grants,
    shorten_leases,
    wait_for_drop,
    wait_for_new_user,
)
from servers import wait_until
from traffic import Traffic

# This exceeds the defaults of both the grace period and -kill-after.
LONG_JOB_SECONDS = 33
TIMED_OUT = 124


@pytest.fixture
def pool(request, row):
    return request.getfixturevalue(CHECKED[row.program].pool_fixture)


def wait_for_health(program, status):
    wait_until(f"health to be {status}", lambda: program.agent.ask("GET", "health").json()["status"] == status)


@for_rows(*CHECKED)
def test_late_user_and_user_without_grants_lose_nothing(programs, row, pool):
    program = CHECKED[row.program](programs, pool, row.hcl)

    def wait_for_refusals(pattern, serving):
        program.process.wait_for("two failed queries", lambda: len(re.findall(pattern, program.process.log_text())) >= 2)
        if isinstance(program, Celery):
            wait_for_health(program, "ok")
        else:
            wait_for_health(program, "degraded")
            wait_for(serving)

    with program.traffic_without_failure() as wait_for:
        (first,) = pool.users()
        wait_for(first)
        with late_user(pool) as late:
            wait_for_refusals("not permitted to log in|account is locked", first)
        wait_for_drop(pool, first)
        wait_for(late)

        broken = rotate_to_user_without_grants(pool)
        wait_for_refusals("permission denied for table notes|SELECT command denied", late)
        pool.request_rotation()
        repaired = wait_for_new_user(pool, {late, broken})
        wait_for_drop(pool, late)
        wait_for_drop(pool, broken)
        wait_for(repaired)
    wait_for_health(program, "ok")


@for_rows(*CHECKED)
def test_scheduled_rotations_lose_nothing(programs, row, pool):
    shorten_leases(pool)
    with CHECKED[row.program](programs, pool, row.hcl).traffic_without_failure() as wait_for:
        follow_two_scheduled_rotations(pool, wait_for)


@for_rows("gRPC")
def test_permanent_connection_leaves_the_old_process_before_its_user_expires(programs, row, pool):
    """Without the page's limit on a connection's age, each of the two stops may cancel the one call that is arriving."""
    shorten_leases(pool)
    server = GrpcWithPermanentConnection(programs, pool, row.hcl)
    server.request()
    with Traffic(server.request, threads=1) as traffic:
        follow_two_scheduled_rotations(pool, traffic.wait_for)
    assert len(traffic.failures) <= 2, traffic.failures[:3]
    assert all("StatusCode.CANCELLED" in failure for failure in traffic.failures), traffic.failures
    server.assert_each_is_stored_once()


@for_rows("uvicorn with HTTPS")
def test_each_new_certificate_is_served(programs, row, pool):
    server = Uvicorn(programs, pool, row.hcl)
    with server.traffic_without_failure(), Traffic(server.served_certificate, threads=1) as traffic:
        traffic.wait_for(server.current_certificate())
        for _ in range(ROTATIONS):
            old = server.current_certificate()
            assert server.agent.ask("POST", "rotate/tls").status == 202
            wait_until("a new certificate", lambda old=old: server.current_certificate() != old)
            traffic.wait_for(server.current_certificate())
    traffic.assert_no_failure()
    assert len(set(traffic.results)) == ROTATIONS + 1


@for_rows("Celery")
def test_long_job_finishes_as_the_old_user(programs, row, pool):
    worker = Celery(programs, pool, row.hcl)
    (old,) = pool.users()
    with worker.traffic_without_failure() as wait_for:
        with worker.write("gate", "").open() as gate:
            fcntl.flock(gate, fcntl.LOCK_EX)
            worker.enqueue("long")
            worker.process.wait_for("the job to start", (worker.home / "started").exists)
            pool.request_rotation()
            worker.process.wait_for("the restart", lambda: "; restarting " in worker.process.log_text())
            time.sleep(LONG_JOB_SECONDS)
        wait_for_drop(pool, old)
        wait_for(*pool.users())
    assert pool.sql("SELECT login FROM notes WHERE body = 'long'") == [[old]]


@pytest.mark.parametrize("fixture", ["pg_pool", "mysql_pool"])
def test_check_is_silent_and_gives_up_on_a_database_that_hangs(request, fixture, tmp_path):
    pool = request.getfixturevalue(fixture)
    create_notes(pool)
    user = pool.fixed_user()
    (tmp_path / "my.cnf").write_text(f"[client]\nuser={user['username']}\npassword={user['password']}\n")
    (tmp_path / ".my.cnf").write_text("[client]\nuser=another\n")  # It would override a --defaults-extra-file.

    def check(port):
        env = {"DB_USER": user["username"], "DB_PASSWORD": user["password"], "DB_HOST": pool.host, "DB_PORT": str(port),
               "CNF": str(tmp_path / "my.cnf"), "HOME": str(tmp_path)}
        done = subprocess.run(["sh", "-c", check_script(pool)], env=base_env() | env, stdout=subprocess.PIPE, check=False, timeout=30)
        return done.returncode, done.stdout

    with socket.create_server((pool.host, 0)) as silent:
        assert check(silent.getsockname()[1]) == (TIMED_OUT, b"")
    assert check(pool.port) == (0, b"")
