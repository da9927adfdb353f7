"""No POST fails or is repeated while `leasekeeper exec` restarts a real server that is configured as docs/RECIPES.md says."""

import concurrent.futures
import fcntl
import time

from program_table import ROTATIONS, for_rows
from restarted_servers import SERVERS, WITH_LISTEN
from servers import wait_until
from traffic import Traffic

# By default, HAProxy gives up after three retries, one each second.
SLOW_START_SECONDS = 5


@for_rows(*WITH_LISTEN)
def test_no_post_fails_in_ten_rotations(programs, row, pg_pool):
    server = SERVERS[row.program](programs, pg_pool, row.hcl)
    with Traffic(server.request, threads=4) as traffic:
        traffic.wait_for(*pg_pool.users())
        for _ in range(10):
            pg_pool.rotate()
            traffic.wait_for(*pg_pool.users())
    traffic.assert_no_failure()
    assert len(set(traffic.results)) == 11
    assert sorted(server.stored()) == sorted(server.confirmed)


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
        pool.sql("DELETE FROM pause")
        assert running.result() == old
        assert not silent or server.request(silent) == old
        server.process.wait_for("the next process", lambda: server.process.log_text().count("at the gate") > restarts)
        held = [threads.submit(server.request) for _ in range(8)]
        time.sleep(SLOW_START_SECONDS if restarts == 0 else 0)
        assert not any(request.done() for request in held)
    wait_until(f"{old} to be dropped", lambda: old not in pool.users())
    assert {request.result() for request in held} == pool.users()


@for_rows(*SERVERS)
def test_restart_finishes_accepted_requests_and_holds_new_ones(programs, row, pg_pool):
    """No request is sent at the moment of the signal, when a server that closes its own socket can reset a connection."""
    server = SERVERS[row.program](programs, pg_pool, row.hcl)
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
    assert sorted(server.stored()) == sorted(server.confirmed)
