"""notesd when the database is slow, hangs, leaves or is left."""

import os
import signal
import socket
import time

import pytest
from servers import wait_until

CALM = {"default_ttl": "1h", "max_ttl": "24h"}
CROWD = 2048


def ask_and_wait_not(app, targets):
    """A connection a target, each with one request on it; nothing is read."""
    sockets = []
    for target in targets:
        s = socket.create_connection(("127.0.0.1", app.port))
        s.sendall(f"GET {target} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
        sockets.append(s)
    return sockets


def test_a_crowd_that_has_given_up_is_in_nobodys_way(stand):
    """More distinct reads than --db-wait has time for: after it none of them is run, and whoever asks then is answered."""
    stand.provision(**CALM)
    stand.start_agent()
    app = stand.start_app("--db-latency", "fixed:10ms", "--max-connections", str(2 * CROWD))
    note = app.add("the one")
    crowd = ask_and_wait_not(app, [f"/api/v1/notes/{10_000 + i}" for i in range(CROWD)])
    time.sleep(6)  # --db-wait is 5 s
    answer = app.ask("GET", f"/api/v1/notes/{note['id']}")
    assert answer.status == 200  # Behind the crowd, whose reads take 20 s, it would get 503.
    statuses = [s.recv(4096).split()[1] for s in crowd]
    assert set(statuses) <= {b"404", b"503"} and statuses.count(b"404") > 20, {s: statuses.count(s) for s in set(statuses)}
    for s in crowd:
        s.close()


def blocked_signals(pid, thread):
    with open(f"/proc/{pid}/task/{thread}/status", encoding="ascii") as status:
        return int(next(line for line in status if line.startswith("SigBlk:")).split()[1], 16)


@pytest.mark.quick
def test_signals_are_for_the_loop_alone(stand):
    """Each thread beside the loop's blocks what can be blocked: 32 and 33 are the C library's own, 9 and 19 nobody's."""
    app = stand.start(CALM)
    app.add("so that all threads are at work")
    never = {9, 19, 32, 33}
    pid = app.process.pid
    others = [thread for thread in os.listdir(f"/proc/{pid}/task") if int(thread) != pid]
    assert len(others) >= 3, "the reader, the writer and the prover"
    for thread in others:
        blocked = blocked_signals(pid, thread)
        assert {n for n in range(1, 65) if not blocked >> (n - 1) & 1} <= never, hex(blocked)
    read = (signal.SIGHUP, signal.SIGINT, signal.SIGTERM)  # by descriptors
    assert blocked_signals(pid, pid) == sum(1 << (n - 1) for n in read)


def test_the_end_waits_ten_seconds_for_a_request_and_no_longer(stand):
    stand.provision(default_ttl="1h", max_ttl="24h").start_agent()
    app = stand.start_app("--db-wait", "25s")
    process, connection = app.process, app.connection()
    stand.mariadb.sql(f"DROP TABLE `{stand.names.database}`.notes")
    connection.request("GET", "/api/v1/notes")
    process.wait_for("the request to wait for its table", lambda: "1146:" in process.log_text())
    began = time.monotonic()
    process.popen.terminate()
    assert process.popen.wait(20) == 0
    assert time.monotonic() - began >= 10
    assert "connections still open after 10 s" in process.log_text()
    connection.close()


def test_readyz_names_only_a_missing_table(stand):
    def names_the_table():
        response = stand.app.ask("GET", "/readyz")
        assert response.status == 503 and response.json()["database"] == "unavailable"
        return "database: the notes table is missing or unusable; restore it, or apply schema.sql" in response.json()["reasons"]

    stand.start({"default_ttl": "1h", "max_ttl": "24h"})
    table = f"`{stand.names.database}`.notes"
    stand.mariadb.sql(f"RENAME TABLE {table} TO {table}_old")
    wait_until("/readyz to name the cause", names_the_table)
    assert "1146:" not in stand.app.ask("GET", "/readyz").text

    # Such a view refuses an INSERT with an error that notesd does not know.
    stand.mariadb.sql(f"CREATE ALGORITHM = TEMPTABLE VIEW {table} AS SELECT * FROM {table}_old")
    wait_until("/readyz to stop blaming a missing table", lambda: not names_the_table())
    assert "database: a statement was refused" in stand.app.ask("GET", "/readyz").text
    wait_until("the log to name the error", lambda: "statement refused (1471:" in stand.app.process.log_text())
    stand.mariadb.sql(f"DROP VIEW {table}; RENAME TABLE {table}_old TO {table}")
    wait_until("/readyz to recover", lambda: stand.app.ask("GET", "/readyz").json()["reasons"] == [])
