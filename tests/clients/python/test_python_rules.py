"""The parts of the pool rules that real servers cannot show in a short test: rare errors, and the delays that avoid a lockout."""

import logging
import threading
import types

import pytest

from leasekeeper import Client, Secret, _rotation
from leasekeeper._sql_errors import Failure, classify

pytestmark = pytest.mark.quick


def postgresql(sqlstate, message=""):
    error = Exception(message)
    error.sqlstate = sqlstate
    return error


def test_login_errors_are_classified():
    expected = {
        Failure.WRONG_PASSWORD: [Exception(1045, ""), Exception(1698, ""), postgresql("28P01"),
                                 postgresql("08P01", "SASL authentication failed")],
        Failure.REFUSED: [*(Exception(code, "") for code in (1044, 1130, 1251, 1524, 1820, 1862, 3118, 3955, 4150, 4151)),
                          postgresql("28000"), postgresql("42501"), postgresql("08P01", "no such user"),
                          postgresql(None, 'role "a" does not exist'), postgresql(None, 'permission denied for database "a"')],
        Failure.FULL: [*(Exception(code, "") for code in (1040, 1203, 1226)), postgresql("53300"),
                       postgresql(None, "sorry, too many clients already"), postgresql(None, "connection slots are reserved")],
        None: [Exception(2003, ""), ConnectionRefusedError(111, "refused"), TimeoutError(), postgresql("08P01", "bad packet"),
               postgresql("3D000", 'database "pg_hba.conf" does not exist'), postgresql(None, 'database "a" does not exist')],
    }
    for failure, errors in expected.items():
        assert [classify(error) for error in errors] == [failure] * len(errors)


@pytest.mark.parametrize(("error", "grace_ms", "logins"), [
    pytest.param(Exception(1045, ""), None, [0, 10, 70], id="mysql"),
    pytest.param(postgresql("28P01"), None, [0, 10, 70, 130, 190], id="postgresql"),
    pytest.param(Exception(1045, ""), 30000, list(range(0, 200, 5)), id="leased"),
])
def test_wrong_password_is_retried_rarely_unless_the_version_has_a_lease(monkeypatch, error, grace_ms, logins):
    now, tried = 0, []
    monkeypatch.setattr(_rotation, "time", types.SimpleNamespace(monotonic=lambda: now))
    rotation = _rotation.Rotation("db", Client("/nonexistent/agent.sock"))
    version = rotation.current = _rotation.Version(Secret("db", 1, None, {"username": "app", "password": "old"}, grace_ms))
    for now in range(0, 200, 5):
        if rotation.may_test(version):
            tried.append(now)
            rotation.on_failure(version, error)
    assert tried == logins
    assert rotation.may_test(_rotation.Version(Secret("db", 2, None, {"username": "app", "password": "new"})))


def static_rotation():
    """Return a rotation whose stream has a version without a lease, and a function that logs in through it."""
    client = Client("/nonexistent/agent.sock")
    rotation = _rotation.Rotation("db", client)
    stream = types.SimpleNamespace(current=Secret("db", 1, None, {"username": "app", "password": "secret"}), stopped=False,
                                   client=client, name="db")

    def attempt(connect, sleep=None):
        return _rotation.run_blocking(rotation.attempt(stream, _rotation.Session(), lambda: rotation.current,
                                                       _rotation.awaitable(connect), _rotation.awaitable(sleep)))
    return rotation, attempt


@pytest.mark.parametrize("is_test", [True, False])
def test_login_passes_a_hanging_test_but_not_a_hanging_login(monkeypatch, is_test):
    slept = []
    monkeypatch.setattr(_rotation, "time", types.SimpleNamespace(monotonic=lambda: len(slept)))
    rotation, attempt = static_rotation()
    rotation.queue.append(_rotation.Session())
    rotation.queue[0].is_test = is_test
    if is_test:
        assert attempt(lambda credentials: "connection", slept.append) == "connection"
    else:
        with pytest.raises(_rotation.Error, match="timed out waiting for another login"):
            attempt(lambda credentials: "connection", slept.append)
    assert len(slept) >= 10


def test_refusal_is_logged_while_other_threads_can_log_in(monkeypatch):
    rotation, attempt = static_rotation()
    lock_was_free = []

    def try_lock():
        lock_was_free.append(rotation.lock.acquire(blocking=False))
        if lock_was_free[-1]:
            rotation.lock.release()

    class Handler(logging.Handler):
        def emit(self, record):
            thread = threading.Thread(target=try_lock)
            thread.start()
            thread.join()

    def refuse(credentials):
        raise postgresql("28P01", "refused")

    monkeypatch.setattr(_rotation.log, "handlers", [Handler()])
    with pytest.raises(Exception, match="refused"):
        attempt(refuse)
    assert lock_was_free == [True]
