"""The load generator for notesd. It records the outcome and the latency of every request, and retries nothing."""

import collections
import contextlib
import dataclasses
import http.client
import json
import socket
import ssl
import threading
import time
import traceback

from oracle import run_queue_seconds
from servers import wait_until

NOTES = "/api/v1/notes"
ENOUGH = 100
DB_WAIT_SECONDS = 5  # The default of notesd's --db-wait.
RESTART_SECONDS = 20  # TimeoutStopSec= of notesd.service.


def latency_limit(process) -> float:
    """notesd responds within --db-wait however slow the database is, or a second later for a write. One more second is slack."""
    words = process.popen.args if process else []
    db_wait = float(words[words.index("--db-wait") + 1].removesuffix("s")) if "--db-wait" in words else 0
    return max(db_wait, DB_WAIT_SECONDS) + 2


def queued_seconds(process) -> float:
    """Return how long this thread and notesd's loop have waited for a CPU. `process` is None if the test did not start notesd."""
    own = run_queue_seconds("thread-self")
    try:
        return own + (run_queue_seconds(process.pid) if process else 0)
    except OSError:  # The test has killed notesd.
        return own


@dataclasses.dataclass
class Request:
    """One request and its outcome. If no response arrived, the status is 0 and the body is the error."""

    client: "Client"
    app: object
    path: str
    text: str  # The note to write. It is empty for a read.
    limit_seconds: float
    begun: float
    ended: float = 0
    queued_seconds: float = 0
    is_sent: bool = False
    status: int = 0
    headers: http.client.HTTPMessage | None = None
    body: str = ""

    @property
    def seconds(self) -> float:
        return self.ended - self.begun

    def is_good(self) -> bool:
        return self.status == (201 if self.text else 200)

    def is_unknown(self) -> bool:
        """Return whether the client cannot know if this write was stored."""
        return self.status == 503 and "outcome-unknown" in self.body if self.status else self.is_sent

    def __str__(self) -> str:
        clock = time.strftime("%T", time.localtime(time.time() - time.monotonic() + self.begun))
        return (f"{clock} client {self.client.name}: {'POST' if self.text else 'GET'} {self.path} after {self.seconds:.2f} s "
                f"({self.queued_seconds:.2f} s in the run queue): {self.status} {self.body[:300]}")


class Client:
    """Sends one request at a time, and by default alternates writes and reads. Override turn() for another workload."""

    timeout_seconds = 40

    def __init__(self, app, name: str, tls=False, keep_alive=False, methods=("GET", "POST"), keyed=False, host="") -> None:
        self.app, self.name, self.tls, self.keep_alive, self.methods, self.keyed = app, name, tls, keep_alive, methods, keyed
        self.log: list[Request] = []
        self.serials: set[str] = set()
        self._headers = {"Host": host} if host else {}
        self._connections: dict[tuple, http.client.HTTPConnection] = {}

    @property
    def requests(self) -> int:
        return len(self.log)

    def turn(self, number: int) -> None:
        self.note(f"{self.name}-{number}" if self.methods[number % len(self.methods)] == "POST" else "")

    def note(self, text: str) -> Request:
        """Write a note, or list the notes if the text is empty. A keyed client uses the text as the idempotency key."""
        return self.send(self.app, self.tls, NOTES, text, {"Idempotency-Key": text} if text and self.keyed else {})

    def send(self, app, tls: bool, path: str, text: str, headers: dict[str, str]) -> Request:
        if (app, tls) not in self._connections:
            self._connections[app, tls] = app.connection(tls, timeout=self.timeout_seconds)
        connection, process = self._connections[app, tls], getattr(app, "process", None)
        headers = {**self._headers, **headers, **({"Content-Type": "application/json"} if text else {})}
        queued = queued_seconds(process)
        request = Request(self, app, path, text, latency_limit(process), time.monotonic())
        try:
            if not connection.sock:
                connection.connect()
                if tls:
                    self.serials.add(connection.sock.getpeercert()["serialNumber"])
            request.is_sent = True
            connection.request("POST" if text else "GET", path, json.dumps({"text": text}) if text else None, headers)
            response = connection.getresponse()
            request.body, request.status, request.headers = response.read().decode(), response.status, response.headers
        except (OSError, http.client.HTTPException) as error:
            request.body = f"{type(error).__name__}: {error} ({connection.host}:{connection.port})"
        request.ended, request.queued_seconds = time.monotonic(), max(0, queued_seconds(process) - queued)
        if not request.status or not self.keep_alive:
            self._connections.pop((app, tls)).close()
        self.log.append(request)
        return request

    def close(self) -> None:
        for connection in self._connections.values():
            connection.close()


def readers_and_writers(app, name: str) -> list[Client]:
    """Return clients whose reads continue while commits hang, and whose writes can be repeated safely."""
    return [Client(app, f"{name} {method} {n}", methods=[method], keyed=True) for method in ("GET", "POST") for n in range(3)]


class Load:
    """Runs clients during a `with` block. By default there are `each` for HTTP and HTTPS, on kept and on new connections."""

    def __init__(self, app=None, each=2, pause=0.05, name="load", clients=()) -> None:
        self.clients = clients or [Client(app, f"{name} {scheme} {kind} {n}", scheme == "https", kind == "kept")
                                   for kind in ("kept", "new") for scheme in ("http", "https") for n in range(each)]
        self._pause, self._ended, self._crashes = pause, threading.Event(), []
        self._restarts: list[tuple[float, float]] = []
        self._threads = [threading.Thread(target=self._run, args=[client], daemon=True) for client in self.clients]

    def _run(self, client: Client) -> None:
        turn = 0
        try:
            while not self._ended.is_set():
                turn += 1
                client.turn(turn)
                self._ended.wait(self._pause)
        except Exception:
            self._crashes.append(f"client {client.name} crashed: {traceback.format_exc()}")
        client.close()

    def __enter__(self) -> "Load":
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *error) -> None:
        self._ended.set()
        for thread in self._threads:
            thread.join()
        print(self.summary())
        assert not self._crashes, self._crashes[0]

    @property
    def log(self) -> list[Request]:
        return [request for client in self.clients for request in client.log]

    @property
    def requests(self) -> int:
        return sum(client.requests for client in self.clients)

    @property
    def failures(self) -> list[str]:
        return [str(request) for request in self.log if not request.is_good()]

    @property
    def written(self) -> list[str]:
        return [request.text for request in self.log if request.status == 201]

    @property
    def serials(self) -> set[str]:
        return set().union(*(client.serials for client in self.clients))

    def summary(self) -> str:
        statuses = dict(collections.Counter(request.status for request in self.log))
        return f"{self.requests} requests, by status {statuses}; slowest {max((r.seconds for r in self.log), default=0):.2f} s"

    def wait_enough(self, requests: int = ENOUGH) -> None:
        """Wait until more than this many requests have been sent in total, or one has failed."""
        wait_until(f"{requests} requests", lambda: self.requests > requests or self.failures or self._crashes, step=0.05)

    @contextlib.contextmanager
    def restarting(self):
        """Allow more time for the requests that overlap the block, in which systemd restarts notesd.

        They wait in the socket, where --db-wait does not apply, and a container's wait for a CPU is not excused.
        """
        begun = time.monotonic()
        yield
        self._restarts.append((begun, time.monotonic()))

    def _limit(self, request: Request) -> float:
        overlaps = any(request.begun <= ended and begun <= request.ended for begun, ended in self._restarts)
        return request.limit_seconds + (RESTART_SECONDS if overlaps else 0)

    def check_requests(self, may_fail=lambda request: False) -> None:
        """No request failed, unless may_fail() allows it, and none was slow. Time spent waiting for a CPU is excused."""
        failed = [str(r) for r in self.log if not r.is_good() and not may_fail(r)]
        assert not failed, "\n".join([self.summary(), *failed[:20]])
        slow = [f"slower than {self._limit(r):g} s: {r}" for r in self.log if r.seconds - r.queued_seconds > self._limit(r)]
        assert not slow, "\n".join([self.summary(), *slow[:20]])

    def check(self, stand, may_fail=lambda request: False) -> None:
        """In addition to check_requests(), there were enough requests, and each confirmed note is stored exactly once."""
        self.check_requests(may_fail)
        assert self.requests > ENOUGH, self.summary()
        counts = collections.Counter(stand.table())
        wrong = [(text, counts[text]) for text in self.written if counts[text] != 1]
        assert not wrong, f"confirmed notes that are not stored exactly once: {wrong[:10]}"


class Handshakes(threading.Thread):
    """One TLS connection after the other, each checked against the authority's certificate."""

    def __init__(self, port, root_ca):
        super().__init__(daemon=True)
        self.port, self.tls = port, ssl.create_default_context(cadata=root_ca)
        self.done, self.failures, self.serials, self.ended = 0, [], [], threading.Event()

    def serial(self):
        with socket.create_connection(("127.0.0.1", self.port), timeout=20) as plain:
            with self.tls.wrap_socket(plain, server_hostname="localhost") as connection:
                return connection.getpeercert()["serialNumber"]

    def run(self):
        while not self.ended.is_set():
            try:
                serial = self.serial()
                if serial not in self.serials:
                    self.serials.append(serial)
            except OSError as e:
                self.failures.append(f"{type(e).__name__}: {e}")
            self.done += 1
