"""notesd while everything is replaced under it again and again, and while the agent that does so is hung."""

import datetime
import re
import shutil
import signal
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from load import Load
from servers import wait_until

CALM = {"default_ttl": "1h", "max_ttl": "24h"}
BURST = 100  # rotations that the agent makes in a row; with a new state it begins to count anew
USERS = "SELECT DISTINCT USER FROM information_schema.PROCESSLIST WHERE USER LIKE 'v-approle-{}-%'"


def start_anew(agent):
    """Killed, and all that it knew is gone."""
    agent.stop(signal.SIGKILL)
    shutil.rmtree(agent.state)
    agent.write_credentials()
    agent.launch()
    agent.wait_ready()


def next_version(stand, before):
    version = stand.agent.versions()["db"]
    return version if version not in (0, before) else None


def rotate(stand, count):
    """Replaces the database user so many times; each time the app moves to it and no session of the one before stays."""
    role = stand.names.database_role
    for turn in range(count):
        before = stand.agent.versions()["db"]
        if stand.agent.ask("POST", "/agent/v1/rotate/db").status != 202:
            start_anew(stand.agent)
        version = wait_until("another version", lambda old=before: next_version(stand, old))
        in_use = f'notesd_credential_version{{secret="db"}} {version}\n'
        wait_until("the app to use it", lambda text=in_use: text in stand.app.metrics())
        if turn % 10 == 9:
            wait_until("older sessions to be gone", lambda: len(stand.mariadb.sql(USERS.format(role))) == 1)


@pytest.mark.fault(46)
@pytest.mark.parametrize("count", [30, pytest.param(1000, marks=pytest.mark.slow)])
def test_rotations_in_a_row_under_mixed_load(stand, count):
    """Not one request fails, and each confirmed note stands there once."""
    stand.provision(**CALM, quota=False)
    stand.start_agent(grace="1s", mint_burst=BURST, log_level="info")
    stand.start_app("--log-level", "info", "--access-log", "off")
    with Load(stand.app, each=2, pause=0.01, name=f"{count} rotations") as load:
        rotate(stand, count)
        load.wait_enough()
    load.check(stand)


# --- certificates ---

class Handshakes(threading.Thread):
    """One full handshake after the other, each with a request."""

    def __init__(self, app, ended):
        super().__init__(daemon=True)
        self.app, self.ended, self.seen, self.failures = app, ended, [], []

    def run(self):
        while not self.ended.is_set():
            began = time.time()
            try:
                with socket.create_connection(("127.0.0.1", self.app.tls_port), 10) as raw:
                    with self.app.tls.wrap_socket(raw, server_hostname="localhost") as s:
                        s.sendall(b"GET /healthz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
                        assert s.recv(1000).startswith(b"HTTP/1.1 200")
                        self.seen.append((began, s.getpeercert()["serialNumber"]))
            except (OSError, AssertionError) as e:
                self.failures.append(repr(e))


class Kept:
    """A connection that is used again and again, by the book: it is opened anew once an answer has said that it was the last."""

    def __init__(self, app):
        self.connection, self.opened = app.connection(tls=True, timeout=10), 0

    def ask(self):
        self.opened += self.connection.sock is None
        self.connection.request("GET", "/healthz")
        answer = self.connection.getresponse()
        assert answer.read() and answer.status == 200


def swaps(app):
    """Return: when each certificate came into use, by the app's log."""
    found = re.findall(r"^(\S+) info tls: in use: version", app.process.log_text(), re.M)
    return [datetime.datetime.fromisoformat(t.replace("Z", "+00:00")).timestamp() for t in found]


@pytest.mark.fault(56)
def test_certificates_change_under_a_hundred_connections_and_new_ones(stand):
    """No handshake and no request fails; who comes a tenth of a second after a swap is shown the new certificate."""
    app, ended = stand.start(CALM, grace="1s", tls_extra="mint_burst = 20"), threading.Event()
    kept, threads = [Kept(app) for _ in range(100)], [Handshakes(app, ended) for _ in range(6)]
    order = []

    def wait_for_another():
        order.extend(wait_until("another certificate to be shown", lambda: {s[1] for t in threads for s in t.seen} - set(order)))
    for k in kept:
        k.ask()
    for t in threads:
        t.start()
    try:
        wait_for_another()
        for _ in range(5):
            assert stand.agent.ask("POST", "/agent/v1/rotate/tls").status == 202
            wait_for_another()
            # One at a time, each would queue behind all six threads, and on a busy machine the last would reach the idle timeout.
            with ThreadPoolExecutor(len(threads)) as pool:
                list(pool.map(Kept.ask, kept))
    finally:
        time.sleep(0.5)
        ended.set()
        for t in threads:
            t.join(20)
    seen = sorted(s for t in threads for s in t.seen)
    assert not [f for t in threads for f in t.failures]
    times = swaps(app)
    assert len(order) == len(times) == 6
    late = [s for s in seen if order.index(s[1]) < sum(s[0] > t + 0.1 for t in times) - 1]
    assert not late, f"{len(late)} of {len(seen)} handshakes showed an old certificate"
    print(f"{len(seen)} handshakes in {seen[-1][0] - seen[0][0]:.1f} s; {sum(k.opened for k in kept)} connections for the hundred")


# --- the agent hangs ---

@pytest.mark.slow
@pytest.mark.fault(57)
def test_an_agent_that_hangs_is_missed_in_time(stand):
    """It takes a minute to tell silence from a hang; then there is a warning at half of what is left, and nobody else notices."""
    stand.start({"default_ttl": "140s", "max_ttl": "24h", "quota": False})
    with Load(stand.app, each=1, pause=0.2, name="hung") as load:
        stand.agent.process.send(signal.SIGSTOP)
        try:
            wait_until("its silence to be noticed", lambda: "notesd_agent_connected 0\n" in stand.app.metrics(), 70, 0.5)
            ready = stand.app.ask("GET", "/readyz")
            assert ready.status == 200 and "agent: not connected since" in ready.text
            wait_until("the warning", lambda: "agent: unreachable for" in stand.app.process.log_text(), 60, 0.5)
        finally:
            stand.agent.process.send(signal.SIGCONT)
        wait_until("the agent", lambda: "notesd_agent_connected 1\n" in stand.app.metrics(), 20)
        wait_until("all to be well", lambda: stand.app.ask("GET", "/readyz").json()["reasons"] == [], 20)
    load.check(stand)
