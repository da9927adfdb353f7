"""The checks of the load generator can fail, and a busy machine does not make them fail."""

import http.client
import types

import load
import pytest


def check_one_request(app, seconds, queued):
    """Send a real request, but step the clock and the run queue times while it waits for its response."""
    is_waiting = False
    getresponse = http.client.HTTPConnection.getresponse

    def step_and_read(connection):
        nonlocal is_waiting
        is_waiting = True
        return getresponse(connection)

    client = load.Client(app, "timed")
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(http.client.HTTPConnection, "getresponse", step_and_read)
        patch.setattr(load, "time", types.SimpleNamespace(monotonic=lambda: seconds * is_waiting))
        patch.setattr(load, "run_queue_seconds", lambda pid: 100 + queued.get(pid, 0) * is_waiting)
        client.note("")
    load.Load(clients=[client]).check_requests()


def test_slow_or_failed_request_fails_the_check(stand):
    app = stand.start()
    with pytest.raises(AssertionError, match="slower than 7 s"):
        check_one_request(app, 8, {})
    check_one_request(app, 6, {})
    check_one_request(app, 29, {app.process.pid: 12, "thread-self": 12})
    with pytest.raises(AssertionError, match="slower than 7 s"):
        check_one_request(app, 29, {app.process.pid: 12})

    assert app.stop() == 0
    with pytest.raises(AssertionError, match="ConnectionRefusedError"):
        check_one_request(app, 0, {})

    app.start(words=["--db-wait", "15s"])
    check_one_request(app, 16, {})
    with pytest.raises(AssertionError, match="slower than 17 s"):
        check_one_request(app, 18, {})


def test_only_a_request_that_overlaps_a_restart_gets_more_time(monkeypatch):
    client = load.Client(None, "timed")
    checked = load.Load(clients=[client])
    with monkeypatch.context() as patch:
        patch.setattr(load, "time", types.SimpleNamespace(monotonic=iter([100, 110]).__next__))
        with checked.restarting():
            pass

    def check(begun, ended):
        client.log = [load.Request(client, None, load.NOTES, "", 7, begun, ended, status=200)]
        checked.check_requests()

    check(99, 108)
    check(109, 135)
    for begun, ended, limit in [(91, 99, 7), (101, 129, 27), (111, 119, 7)]:
        with pytest.raises(AssertionError, match=f"slower than {limit} s"):
            check(begun, ended)


def test_crashed_client_fails_the_load():
    with pytest.raises(AssertionError, match="crashed"), load.Load(app=object()) as running:
        running.wait_enough()
