"""The parts of the pool rules that real servers cannot show in a short test: rare errors, and the delays that avoid a lockout."""

import logging
import threading
import types

import pytest

from agent_support import TOP

from leasekeeper import Client, Secret, _rotation
from leasekeeper._sql_errors import Failure, classify, lacks_privilege

pytestmark = pytest.mark.quick


def postgresql(sqlstate, message=""):
    error = Exception(message)
    error.sqlstate = sqlstate
    return error


def forms_of(code):
    """Return the error as PyMySQL and MariaDB's connector raise it, or as psycopg and pg8000 do."""
    if len(code) == 5:
        return [postgresql(code), Exception({"S": "FATAL", "C": code})]
    error = Exception("message")
    error.errno, error.sqlstate = int(code), "HY000"
    return [Exception(int(code), "message"), error]


def test_errors_match_the_shared_table():
    lines = [line.split() for line in (TOP / "tests/data/sql-errors.txt").read_text().splitlines() if line[:1].isdigit()]
    rows = {str(number): ["other", "no"] for number in range(1000, 10000)} | {fields[0]: fields[1:3] for fields in lines}
    failures = {"password": Failure.WRONG_PASSWORD, "refused": Failure.REFUSED, "full": Failure.FULL, "other": None}
    for code, (login, statement) in rows.items():
        for error in forms_of(code):
            assert classify(error) is failures[login], code
            assert statement == "-" or lacks_privilege(error) == statement.startswith("yes"), code


def test_login_errors_are_classified():
    expected = {
        Failure.WRONG_PASSWORD: [postgresql("08P01", "SASL authentication failed"),
                                 Exception({"C": "XX000", "M": "password authentication failed"})],
        Failure.REFUSED: [postgresql("08P01", "no such user"),
                          postgresql(None, 'role "a" does not exist'), postgresql(None, 'permission denied for database "a"')],
        Failure.FULL: [postgresql(None, "sorry, too many clients already"), postgresql(None, "connection slots are reserved")],
        None: [Exception(2003, ""), ConnectionRefusedError(111, "refused"), TimeoutError(), postgresql("08P01", "bad packet"),
               postgresql("3D000", 'database "pg_hba.conf" does not exist'), postgresql(None, 'database "a" does not exist')],
    }
    for failure, errors in expected.items():
        assert [classify(error) for error in errors] == [failure] * len(errors)


class Simulation:
    """A rotation on a simulated clock. Its database accepts the password `accepted`, and otherwise raises `error`."""

    def __init__(self, monkeypatch, error=None, grace_ms=None, lockout_limit=0, is_postgresql=False):
        self.now, self.logins, self.threads = 0.0, [], []
        self.accepted, self.error, self.grace_ms = None, error or Exception(1045, ""), grace_ms
        monkeypatch.setattr(_rotation, "time", types.SimpleNamespace(monotonic=lambda: self.now, sleep=self.sleep))
        monkeypatch.setattr(_rotation, "start_thread", lambda name, function: self.threads.append(function))
        client = Client("/nonexistent/agent.sock", lockout_limit=lockout_limit)
        self.stream = types.SimpleNamespace(stopped=False, client=client, name="db", connects=1, post=lambda *args, **fields: None)
        self.rotation = _rotation.Rotation("db", client)
        self.rotation.is_postgresql = is_postgresql
        self.rotation.test, self.rotation.subscription.acknowledge = self.connect, lambda version: None
        self.publish(1)

    def sleep(self, seconds):
        self.now += seconds

    def publish(self, version):
        self.stream.current = Secret("db", version, None, {"username": "app", "password": str(version)}, self.grace_ms)

    def connect(self, credentials):
        self.logins.append(self.now)
        if credentials["password"] != self.accepted:
            raise self.error

    def run(self, seconds):
        """Run the background work, and return the number of the working version."""
        for _ in range(seconds * 2):
            self.rotation.step(self.stream)
            while self.threads:
                self.threads.pop()()
            self.sleep(0.5)
        return self.rotation.working and self.rotation.working.secret.version

    def attempt(self, connect=lambda credentials: None):
        """Log in as the application does, and return how many seconds that took."""
        start, rotation = self.now, self.rotation
        _rotation.run_blocking(rotation.attempt(self.stream, _rotation.Session(), lambda: rotation.working or rotation.current,
                                                _rotation.awaitable(connect), _rotation.awaitable(self.sleep)))
        return self.now - start

    def delay_behind_a_hung_login(self):
        return round(self.attempt(lambda credentials: self.attempt()), 1)


@pytest.mark.parametrize(("options", "logins"), [
    pytest.param({}, [0, 10, 25, 85, 145, 205], id="mysql"),
    pytest.param({"error": postgresql("28P01"), "lockout_limit": 2}, [0, 1, 2, 4, 8, 13], id="postgresql"),
    pytest.param({"grace_ms": 30000, "lockout_limit": 2}, [0, 1, 2, 4, 8, 13], id="leased"),
])
def test_wrong_password_is_retried_until_the_database_heals(monkeypatch, options, logins):
    sim = Simulation(monkeypatch, **options)
    assert not sim.run(600)
    assert sim.logins[:6] == logins
    sim.accepted = "1"
    assert sim.run(60) == 1


@pytest.mark.parametrize(("error", "is_suspect"), [
    (Exception(1275, "Server is running in --secure-auth mode, but 'app'@'h' has a password in the old format"), True),
    (Exception(2059, "Authentication plugin 'dialog' not configured"), True),
    (RuntimeError("'pynacl' package is required for ed25519_password auth method"), True),
    (Exception('connection to server at "app", port 5432 failed: FATAL:  Rolle »app« existiert nicht'), True),
    (Exception('connection to server at "app", port 5432 failed: Connection refused'), False),
    (Exception('connection to server on socket "/run/app/.s.PGSQL.5432" failed: No such file or directory'), False),
    (Exception('could not translate host name "app" to address'), False),
    (Exception('FATAL:  database "app" is not currently accepting connections'), False),
    (Exception(2003, "Can't connect to MySQL server on 'app-plugins' (timed out)"), False),
    (Exception(1047, "WSREP has not yet prepared node for application use"), False),
    (Exception(1226, "User 'app' has exceeded the 'max_user_connections' resource"), False),
])
def test_hidden_refusal_is_reported_but_an_outage_is_not(monkeypatch, error, is_suspect):
    sim, reasons = Simulation(monkeypatch, error, grace_ms=30000), set()
    sim.stream.post = lambda action, version, reason: reasons.add(reason)
    sim.run(10)
    assert reasons == ({"suspect"} if is_suspect else set())
    sim.accepted = "1"
    assert sim.run(10) == 1


def test_lockout_limit_stops_retries_until_a_new_version(monkeypatch, caplog):
    sim = Simulation(monkeypatch, lockout_limit=4)
    sim.accepted = "2"
    sim.run(600)
    assert sim.logins == [0, 10, 25]
    assert caplog.text.count("waiting for a new version") == 1
    sim.publish(2)
    assert sim.run(1) == 2


@pytest.mark.parametrize("limit", [-1, "5", True, None])
def test_lockout_limit_must_be_a_count(limit):
    with pytest.raises(ValueError, match="lockout_limit"):
        Client(lockout_limit=limit)


def test_previous_password_is_retried_while_the_current_one_is_wrong(monkeypatch):
    sim = Simulation(monkeypatch)
    sim.attempt()
    sim.publish(2)
    assert not sim.run(600)
    sim.accepted = "1"
    assert sim.run(60) == 1


def test_hung_test_is_repeated_after_its_timeout(monkeypatch):
    def hang(credentials):
        sim.rotation.test, sim.accepted = sim.connect, "1"
        sim.run(100)

    sim = Simulation(monkeypatch)
    sim.rotation.test = hang
    sim.run(1)
    assert sim.logins == [30]


@pytest.mark.parametrize(("options", "unproven", "proven"), [
    ({}, 1, 1), ({"is_postgresql": True}, 1, 0), ({"is_postgresql": True, "lockout_limit": 5}, 1, 1), ({"grace_ms": 30000}, 0, 0)])
def test_hung_login_delays_only_unproven_passwords_and_only_for_a_second(monkeypatch, options, unproven, proven):
    sim = Simulation(monkeypatch, **options)
    assert sim.delay_behind_a_hung_login() == unproven
    assert sim.delay_behind_a_hung_login() == proven
    sim.sleep(1)
    assert sim.delay_behind_a_hung_login() == unproven
    sim.publish(2)
    assert sim.delay_behind_a_hung_login() == unproven


@pytest.mark.parametrize(("is_postgresql", "logins", "delay"), [(False, 1, 0), (False, 2, 1), (True, 20, 0)])
def test_static_logins_run_in_parallel_at_once_only_on_postgresql(monkeypatch, is_postgresql, logins, delay):
    def overlap(count):
        return count and sim.attempt(lambda credentials: overlap(count - 1))

    sim = Simulation(monkeypatch, is_postgresql=is_postgresql)
    sim.attempt()
    assert round(overlap(logins), 1) == delay


@pytest.mark.parametrize(("waited", "since_proof", "lockout_limit", "logins"), [
    pytest.param(1, 0, 0, 3, id="overloaded"), pytest.param(0.999, 0, 0, 1, id="busy"),
    pytest.param(1, 1, 0, 1, id="old-proof"), pytest.param(1, 0, 5, 1, id="limit")])
def test_three_proven_logins_overlap_after_waiting_a_second(monkeypatch, waited, since_proof, lockout_limit, logins):
    sim = Simulation(monkeypatch, lockout_limit=lockout_limit)
    sim.attempt()
    sim.sleep(since_proof)
    places = [sim.rotation.place_in_queue(_rotation.Session(), sim.rotation.working, sim.now - waited) for _ in range(20)]
    assert places.count(0) == logins


def lending_simulation(monkeypatch):
    """Return a simulation in which version 1 works, with the times of its plain reads and its acknowledged versions."""
    sim, reads, acknowledged = Simulation(monkeypatch, grace_ms=30000), [], []
    sim.stream.client._read = lambda name: reads.append(sim.now) or sim.stream.current
    sim.rotation.subscription.acknowledge, sim.accepted = acknowledged.append, "1"
    assert sim.rotation.lend() is None
    assert sim.run(1) == 1
    return sim, reads, acknowledged


def test_lent_version_is_read_once_in_the_background(monkeypatch):
    sim, reads, acknowledged = lending_simulation(monkeypatch)
    assert (sim.rotation.lend(), reads) == ({"user": "app", "password": "1"}, [])
    for _ in range(3):
        sim.run(1)
        sim.rotation.lend()
    assert len(reads) == 1
    sim.publish(2)
    sim.run(1)
    assert sim.rotation.lend()["password"] == "1"  # The database refuses version 2.
    sim.accepted = "2"
    sim.run(2)
    assert (sim.rotation.lend()["password"], acknowledged[-1]) == ("2", 2)


def test_lent_version_that_is_replaced_before_the_read_keeps_its_grace_period(monkeypatch):
    sim, _, acknowledged = lending_simulation(monkeypatch)
    sim.rotation.lend()
    read, sim.accepted = sim.threads.pop(), "2"
    sim.publish(2)
    assert sim.run(2) == 2
    assert 2 not in acknowledged
    start = sim.now
    read()
    assert sim.now - start == 30
    sim.run(1)
    assert acknowledged[-1] == 2


def test_login_that_began_before_a_refusal_proves_nothing(monkeypatch):
    def succeed_late(credentials):
        with pytest.raises(Exception, match="1045"):
            sim.attempt(sim.connect)

    sim = Simulation(monkeypatch, is_postgresql=True)
    sim.attempt()
    sim.attempt(succeed_late)
    assert sim.delay_behind_a_hung_login() == 1


@pytest.mark.parametrize(("code", "working"), [pytest.param(1820, None, id="expired"), pytest.param(1045, 1, id="wrong")])
def test_late_login_ends_a_refusal_unless_the_password_has_expired(monkeypatch, code, working):
    def succeed_after_a_failed_test(credentials):
        sim.rotation.on_statement_error(sim.error)
        assert not sim.run(1)

    sim = Simulation(monkeypatch, Exception(code, ""), grace_ms=30000)
    sim.attempt()
    sim.attempt(succeed_after_a_failed_test)
    assert sim.run(10) == working
    sim.accepted = "1"
    assert sim.run(6) == 1


def test_refusal_is_logged_while_other_threads_can_log_in(monkeypatch):
    sim = Simulation(monkeypatch)
    rotation = sim.rotation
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
        sim.attempt(refuse)
    assert lock_was_free == [True]
