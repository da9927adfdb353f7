"""notesd and clients that mean no good: half requests, resets at every step, TLS that is none, thousands of labels."""

import contextlib
import random
import re
import socket
import ssl
import subprocess
import sys
import threading
import time

import pytest

import oracle
from daemons import App
from load import Load
from servers import wait_until

CALM = {"default_ttl": "1h", "max_ttl": "24h"}
RST = b"\x01\0\0\0\0\0\0\0"  # SO_LINGER of 0 makes close() send RST
POST = b"POST /api/v1/notes HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 20\r\n\r\n"

# Opens 2,000 connections with half a request (or half a ClientHello) each, and then up to 500 more a second. Prints each thousand.
# It never catches up after a stall: a burst would evict honest clients that the same stall has kept silent.
FLOOD = """
import collections, itertools, resource, socket, sys, time
most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
port, half, sockets, due = int(sys.argv[1]), bytes.fromhex(sys.argv[2]), collections.deque(), 0
for count in itertools.count(1):
    sockets.append(socket.create_connection(("127.0.0.1", port), 30))
    sockets[-1].sendall(half)
    if count % 1000 == 0:
        print(count, flush=True)
    if count > 2000:
        sockets.popleft().close()
    if count >= 2000 and count % 10 == 0:
        time.sleep(max(0, due - time.monotonic()))
        due = time.monotonic() + 0.02
"""


def client_hello():
    out = ssl.MemoryBIO()
    context = ssl.create_default_context()
    with contextlib.suppress(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), out, server_hostname="localhost").do_handshake()
    return out.read()


def connections(app):
    return int(float(re.search(r"^notesd_http_connections (\S+)$", app.metrics(), re.M)[1]))


@contextlib.contextmanager
def flood(port, half):
    """Yields a function that waits until so many connections have been opened."""
    with subprocess.Popen([sys.executable, "-c", FLOOD, str(port), half.hex()], stdout=subprocess.PIPE, text=True) as process:
        def wait_for(count):
            assert f"{count}\n" in process.stdout, "the flood has ended"
        try:
            yield wait_for
        finally:
            process.kill()


@contextlib.contextmanager
def second_app(stand, *words):
    other = App(stand.scratch, stand.agent, stand.pair.root_ca, name=f"{stand.tag}-other").start(words=words)
    try:
        yield other
    finally:
        assert other.stop() == 0


@pytest.mark.fault(53)
@pytest.mark.slow(alone=True)  # The ratio holds only for the normal build on an idle machine.
@pytest.mark.parametrize("tls", [False, True], ids=["plain", "tls"])
def test_honest_clients_keep_their_pace_beside_half_requests(stand, tls):
    """Where places are scarce, too: no honest request fails, and at least 0.8 times as many are answered as by a notesd that is left
    in peace. Both are measured at once, so that a busy machine slows down both."""
    words = ("--max-connections", "1000", "--access-log", "off", "--log-level", "info")
    stand.provision(**CALM)
    stand.start_agent()
    app = stand.start_app(*words)
    port, half = (app.tls_port, client_hello()[:200]) if tls else (app.port, POST[:60])
    with second_app(stand, *words) as other, flood(port, half) as wait_for_flood:
        wait_for_flood(2000)
        assert app.ask("GET", "/healthz", tls=tls).status == 200  # all that connected before it has been accepted
        with Load(app, pause=0.02, name="attacked") as attacked, Load(other, pause=0.02, name="calm") as calm:
            wait_for_flood(3000)  # both have their database sessions by now
            before = attacked.requests, calm.requests
            wait_for_flood(6000)
            wait_until("enough requests to compare", lambda: calm.requests - before[1] >= 1000, 120)
            done = attacked.requests - before[0], calm.requests - before[1]
            wait_until("the flood to fill the connection limit", lambda: connections(app) >= 900, 120)
    print(f"{done[0]} requests under attack, {done[1]} beside it")
    attacked.check(stand)
    calm.check(stand)
    assert done[0] >= 0.8 * done[1]


@pytest.mark.fault(54)
def test_ten_thousand_resets_at_every_step(stand):
    """Amid the TLS hello, after it, amid head and body, before the answer, amid it; the oracle counts memory and descriptors."""
    app, hello = stand.start(CALM), client_hello()
    get = b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n"
    steps = [(True, b"", 0), (True, hello[:3], 0), (True, hello[:100], 0), (True, hello, 0), (True, hello, 1), (False, b"", 0),
             (False, get[:9], 0), (False, POST, 0), (False, POST + b'{"te', 0), (False, get, 0), (False, get * 20, 1)]
    for number in range(10_000):
        tls, data, read = steps[number % len(steps)]
        with socket.create_connection(("127.0.0.1", app.tls_port if tls else app.port), 10) as s:
            s.sendall(data)
            if read:
                assert s.recv(5)
            s.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RST)
    for _ in range(200):  # amid requests over TLS
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", app.tls_port), 10) as raw:
            raw.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RST)
            with app.tls.wrap_socket(raw, server_hostname="localhost", suppress_ragged_eofs=False) as s:
                s.sendall(random.choice((POST, get, get[:20])))
                s.close()
    assert app.ask("GET", "/healthz", tls=True).status == 200
    assert app.add("after all that")["text"]


# What a TLS port may be told in place of a handshake.
NO_TLS = {
    "plain HTTP": b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n",
    "SSL 2": b"\x80\x2e\x01\x00\x02\x00\x15\x00\x00\x00\x10" + bytes(37),
    "empty records": b"\x16\x03\x01\x00\x00" * 1000,
    "empty application data": b"\x17\x03\x03\x00\x00" * 1000,
    "a record of 64 KB": b"\x16\x03\x01\xff\xff" + bytes(70000),
    "an alert": b"\x15\x03\x01\x00\x02\x01\x00",
    "half a hello": b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03",
    "nothing": b"",
}


def ends_after(port, data):
    """Return: seconds until the server ends the connection."""
    begin = time.monotonic()
    with socket.create_connection(("127.0.0.1", port), 40) as s, contextlib.suppress(ConnectionError):
        s.sendall(data)
        while s.recv(65536):
            pass
    return time.monotonic() - begin


@pytest.mark.fault(55)
def test_what_is_no_tls_is_closed_in_time(stand):
    """At once where it can be told, by the deadline where it cannot; meanwhile others shake hands."""
    app, took = stand.start(CALM), {}

    def run(what, port, data):
        took[what] = ends_after(port, data)
    threads = [threading.Thread(target=run, args=(what, app.tls_port, data)) for what, data in NO_TLS.items()]
    threads.append(threading.Thread(target=run, args=("TLS on the plain port", app.port, client_hello())))
    for t in threads:
        t.start()
    while any(t.is_alive() for t in threads):
        assert app.ask("GET", "/healthz", tls=True).status == 200
        time.sleep(0.1)
    waits = {"half a hello", "nothing"}
    assert len(took) == len(threads), took
    assert all(seconds < (25 if what in waits else 9) for what, seconds in took.items()), took  # The deadline is 10 s.


@pytest.mark.fault(55)
def test_a_ticket_that_cannot_be_read_costs_a_full_handshake(stand):
    """Of another server, as good as one that has ended."""
    app = stand.start(CALM)
    app.tls.maximum_version = ssl.TLSVersion.TLSv1_2  # the session is there when the handshake is done

    def shake(port, session=None):
        with socket.create_connection(("127.0.0.1", port), 30) as raw:
            with app.tls.wrap_socket(raw, server_hostname="localhost", session=session) as s:
                return s.session, s.session_reused
    with second_app(stand) as other:
        session = shake(other.tls_port)[0]
        assert shake(other.tls_port, session)[1]
        assert not shake(app.tls_port, session)[1]


@pytest.mark.fault(59)
def test_metrics_have_no_more_series_for_strange_requests(stand):
    """Thousands of paths, methods, hosts and queries while others use the service: each label has few values, none of a client's."""
    app, r = stand.start(CALM), random.Random(59)

    def bomb(count, tls):
        connection = app.connection(tls=tls)
        for _ in range(count):
            word = "bomb" + "".join(r.choice("abcdefghijklmnopqrstuvwxyz") for _ in range(12))
            method, path = r.choice(((word.upper(), "/"), ("GET", f"/{word}"), ("GET", f"/api/v1/notes/{word}"), (word, f"/{word}"),
                                     ("GET", f"/api/v1/notes?limit=1&{word}={word}"), ("OPTIONS", f"/api/v1/{word}")))
            connection.request(method, path, headers={"Host": f"{word}.example"} if r.random() < 0.2 else {})
            connection.getresponse().read()
        connection.close()

    def series():
        lines = [line for line in app.metrics().splitlines() if line and line[0] != "#"]
        assert not [line for line in lines if "bomb" in line.lower()]
        return {line.rpartition(" ")[0] for line in lines}
    with Load(app, each=1, name="others") as load:
        for tls in (False, True):
            bomb(500, tls)
        before = series()
        for _ in range(5):
            for tls in (False, True):
                bomb(300, tls)
            with oracle.at_once(app, "/metrics"):
                assert len(series() - before) <= 5, series() - before  # of the others' requests
        load.wait_enough()
    load.check(stand)
    assert len(before) < 5000
