"""No POST fails or is repeated while `leasekeeper exec` restarts a real server that is configured as docs/RECIPES.md says."""

import concurrent.futures
import fcntl
import time

import pytest

from program_table import ROTATIONS, for_rows
from restarted_servers import HOLDING_REQUESTS, WITH_LISTEN, WITH_OVERLAP, GunicornWithStaticRole, SpringBootWithRelay
from rotations import follow_two_scheduled_rotations, late_user, shorten_leases, wait_for_drop
from servers import wait_until
from traffic import Traffic

SLOW_START_SECONDS = 5
LATE_USER_SECONDS = 5


def rotate_to_late_user(pool, wait_for):
    """The new user cannot log in until LATE_USER_SECONDS have passed and the database has refused the program."""
    (old,) = pool.users()
    with late_user(pool) as new:
        time.sleep(LATE_USER_SECONDS)
        wait_until("a refused login", lambda: f'role "{new}" is not permitted to log in' in pool.server.process.log_text(), 180)
        wait_for(old)
    wait_for_drop(pool, old)


@for_rows(*WITH_OVERLAP)
def test_overlap_fails_no_post_although_one_user_is_late(programs, row, pg_pool):
    server = WITH_OVERLAP[row.program](programs, pg_pool, row.hcl)
    with server.traffic_without_failure() as wait_for:
        wait_for(*pg_pool.users())
        rotate_to_late_user(pg_pool, wait_for)
        wait_for(*pg_pool.users())
        for _ in range(ROTATIONS - 1):
            pg_pool.rotate()
            wait_for(*pg_pool.users())
    assert len(set(server.reused)) == ROTATIONS + 1
    assert pg_pool.agent.ask("GET", "health").json()["status"] == "ok"


@for_rows("gunicorn")
@pytest.mark.parametrize("servers", [WITH_OVERLAP, WITH_LISTEN], ids=["overlap", "listen"])
def test_scheduled_rotations_fail_no_post(programs, row, pg_pool, servers):
    shorten_leases(pg_pool)
    with servers[row.program](programs, pg_pool, row.hcl).traffic_without_failure() as wait_for:
        follow_two_scheduled_rotations(pg_pool, wait_for)


@for_rows("Spring Boot under exec")
def test_relay_alone_fails_no_post(programs, row, pg_pool):
    server = SpringBootWithRelay(programs, pg_pool, row.hcl)
    with server.traffic_without_failure() as wait_for:
        wait_for(*pg_pool.users())
        for _ in range(ROTATIONS):
            pg_pool.rotate()
            wait_for(*pg_pool.users())


@for_rows("gunicorn")
def test_relay_alone_follows_a_static_role(programs, row, pg_pool):
    """Each of the two workers logs in once, when it starts, so two new sessions prove that it has the new password."""
    user = pg_pool.fixed_user()["username"]
    pg_pool.vault.write(f"{pg_pool.mount}/static-roles/fixed", {"db_name": "db", "username": user, "rotation_period": "24h"})
    pg_pool.path, seen = f"{pg_pool.mount}/static-creds/fixed", set()
    server = GunicornWithStaticRole(programs, pg_pool, row.hcl)

    def wait_for_new_workers():
        def sessions():
            return {pid for (pid,) in pg_pool.sql(f"SELECT pid FROM pg_stat_activity WHERE usename = '{user}'")}
        server.process.wait_for("two new sessions", lambda: len(sessions() - seen) == 2)
        seen.update(sessions())
        wait_for(user)

    with server.traffic_without_failure() as wait_for:
        wait_for_new_workers()
        for _ in range(ROTATIONS):
            pg_pool.vault.write(f"{pg_pool.mount}/rotate-role/fixed")
            pg_pool.request_rotation()
            wait_for_new_workers()
    assert server.process.log_text().count("; restarting ") == ROTATIONS


@for_rows(*WITH_LISTEN)
def test_listen_fails_no_post_in_ten_rotations(programs, row, pg_pool):
    server = WITH_LISTEN[row.program](programs, pg_pool, row.hcl)
    with Traffic(server.request, threads=4) as traffic:
        traffic.wait_for(*pg_pool.users())
        for _ in range(10):
            pg_pool.rotate()
            traffic.wait_for(*pg_pool.users())
    traffic.assert_no_failure()
    assert len(set(traffic.results)) == 11
    server.assert_each_is_stored_once()


def restart_between_requests(server, threads, has_socket):
    """Rotate while one request runs, and send others while no process accepts them."""
    pool, old = server.pool, server.request()
    restarts = server.process.log_text().count("; restarting ")
    # Connections are accepted in order, so the old process has this one once the next request has reached the database.
    silent = server.connect(server.port) if has_socket else None
    pool.sql("INSERT INTO pause DEFAULT VALUES")
    running = threads.submit(server.request)
    wait_until("the request to run", lambda: pool.sql(f"SELECT 1 FROM pg_stat_activity WHERE usename = '{old}' "
                                                      "AND wait_event = 'PgSleep'"))
    with (server.home / "gate").open() as gate:
        fcntl.flock(gate, fcntl.LOCK_EX)
        pool.request_rotation()
        server.process.wait_for("the restart", lambda: server.process.log_text().count("; restarting ") > restarts)
        late = silent and threads.submit(server.request, silent)
        pool.sql("DELETE FROM pause")
        assert running.result() == old
        assert not late or late.result() == old
        server.process.wait_for("the next process", lambda: server.process.log_text().count("at the gate") > restarts)
        held = [threads.submit(server.request) for _ in range(8)]
        time.sleep(SLOW_START_SECONDS if restarts == 0 else 0)
        assert not any(request.done() for request in held)
    wait_until(f"{old} to be dropped", lambda: old not in pool.users())
    assert {request.result() for request in held} == pool.users()


@for_rows(*HOLDING_REQUESTS)
def test_restart_finishes_accepted_requests_and_holds_new_ones(programs, row, pg_pool):
    server = HOLDING_REQUESTS[row.program](programs, pg_pool, row.hcl)
    server.request()
    server.write("gate", "")
    # This wrapper is first in PATH, and delays each further start for as long as the gate is locked.
    server.write(f"bin/{server.program}",
                 f'#!/bin/sh\necho at the gate\nflock gate true\nPATH=${{PATH#*:}}\nexec {server.program} "$@"\n').chmod(0o755)
    threads = concurrent.futures.ThreadPoolExecutor(8)
    try:
        for _ in range(ROTATIONS):
            restart_between_requests(server, threads, row.program in WITH_LISTEN)
    finally:
        threads.shutdown(wait=False)
    server.assert_each_is_stored_once()
