"""The client, and the watch streams that its users share."""

from __future__ import annotations

import contextlib
import dataclasses
import json
import logging
import os
import queue
import re
import socket as sockets
import ssl
import sys
import threading
import time
import weakref
from collections.abc import Callable, Generator

from ._protocol import Error, Secret, claim_consumer_id, events, parse_expiry, parse_secret, request
from ._tls import ServerContext

log = logging.getLogger("leasekeeper")
_clients: weakref.WeakSet[Client] = weakref.WeakSet()

REQUEST_TIMEOUT = 5.0
STREAM_TIMEOUT = 50.0  # The agent sends a comment every 15 s.


def _check_name(what: str, name: str) -> None:
    if not re.fullmatch(r"[A-Za-z0-9_.-]{1,64}", name):
        raise ValueError(f"invalid {what} {name!r}: use 1 to 64 characters of A-Z, a-z, 0-9, '_', '.' and '-'")


class Client:
    """A consumer of the agent's secrets. It is thread-safe, connects on demand, and becomes a new consumer after a fork.

    socket defaults to $LEASEKEEPER_SOCKET, then /run/leasekeeper/agent.sock. consumer is the name that the agent shows; further
    processes with the same name get a suffix. timeout is how many seconds to wait for the agent or for a valid version.
    lockout_limit is the number of failed logins that locks a MySQL account. Pools stop one short of it; with 0 they never stop.
    """

    def __init__(self, socket: str | os.PathLike[str] | None = None, consumer: str | None = None, timeout: float = 10.0, *,
                 lockout_limit: int = 0) -> None:
        if type(lockout_limit) is not int or lockout_limit < 0:
            raise ValueError(f"lockout_limit is {lockout_limit!r}; use the number of failed logins that locks the account, or 0")
        if consumer is not None:
            _check_name("consumer ID", consumer)
        self.socket = os.fspath(socket or os.environ.get("LEASEKEEPER_SOCKET") or "/run/leasekeeper/agent.sock")
        self.timeout = timeout
        self.lockout_limit = lockout_limit
        self._prefix = consumer
        self._claim: tuple[str, sockets.socket] | None = None
        self._mutex = threading.RLock()
        self._streams: dict[str, Stream] = {}
        self._last: dict[str, Secret] = {}
        self._closed = False
        _clients.add(self)

    @property
    def consumer(self) -> str:
        """The consumer ID of this process."""
        with self._lock:
            if self._closed:
                raise Error("the client is closed")
            if not self._claim:
                self._claim = claim_consumer_id(self._prefix)
                weakref.finalize(self, self._claim[1].close)
            return self._claim[0]

    def get(self, name: str) -> Secret:
        """Return the current version. While the agent is unreachable, return the last one until it expires.

        The version lasts for the whole grace period after it is replaced.
        """
        _check_name("secret name", name)
        if self._closed:
            raise Error("the client is closed")
        deadline = time.monotonic() + self.timeout
        while True:
            try:
                return self._read(name)
            except Error as error:
                if last := self._fallback(name, error):
                    return last
                if error.permanent or time.monotonic() >= deadline:
                    raise
            time.sleep(0.1)

    def _read(self, name: str) -> Secret:
        """Make one plain read. With the consumer ID, a pool or watch of this client would acknowledge for the caller."""
        with request(_new_socket(REQUEST_TIMEOUT), self.socket, f"secrets/{name}") as response:
            secret = self._last[name] = parse_secret(json.load(response))
        return secret

    def watch(self, name: str) -> Generator[Secret, None, None]:
        """Yield the current version and then each new one, until the client is closed. Waits for an agent that is down.

        Asking for the next version acknowledges the previous one, so close what uses older versions in the loop's body.
        """
        subscription, version = Subscription(self, name), None
        try:
            while not (stream := subscription.stream()).stopped:
                if stream.error and stream.error.permanent:
                    raise stream.failure()
                if (secret := stream.current) and secret.version != version:
                    version = secret.version
                    yield secret
                    subscription.acknowledge(version)
                else:
                    subscription.wait()
        finally:
            subscription.close()

    def server_ssl_context(self, name: str) -> ssl.SSLContext:
        """Return a server context whose new handshakes use the newest version of a certificate."""
        secret = self.get(name)
        return ServerContext(ssl.PROTOCOL_TLS_SERVER).follow(Subscription(self, name, passive=True), secret)

    def close(self) -> None:
        """Stop following all secrets. This is optional: the client does not keep the interpreter from exiting."""
        with self._lock:
            self._closed = True
            for stream in list(self._streams.values()):
                stream.stop()
            if self._claim:
                self._claim[1].close()

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def _lock(self) -> contextlib.AbstractContextManager[object]:
        # An exiting interpreter runs finalizers after it has stopped the daemon threads, one of which may have the mutex.
        return contextlib.nullcontext() if sys.is_finalizing() else self._mutex

    def _check_access(self, name: str) -> None:
        """Raise Error if the agent refuses the secret, without becoming one of its readers."""
        try:
            with request(_new_socket(REQUEST_TIMEOUT), self.socket, "secrets") as response:
                names = [secret["name"] for secret in json.load(response)["secrets"]]
        except Error:
            return
        if name not in names:
            self.get(name)

    def _fallback(self, name: str, error: Error) -> Secret | None:
        if error.permanent:
            self._last.pop(name, None)
        last = self._last.get(name) if error.status is None else None
        return last if last and (not last.expires_at or last.expires_at.timestamp() > time.time()) else None

    def _after_fork(self) -> None:
        # Nothing is restarted here: the child may be about to change its user ID, or may never use the client.
        self._mutex = threading.RLock()
        for stream in self._streams.values():
            stream.inherited = stream.stopped = True
            if stream.socket and stream.socket.fileno() >= 0:
                os.close(stream.socket.detach())  # A shutdown would also end the parent's stream.
        if self._claim:
            self._claim[1].close()
        self._streams, self._claim = {}, None


class Stream:
    """The thread that watches one secret. It acknowledges a version when all subscriptions have done so."""

    def __init__(self, client: Client, name: str) -> None:
        self.client, self.name, self.consumer = client, name, client.consumer
        self.subscriptions: list[Subscription] = []
        self.current: Secret | None = None  # Kept when the agent reports it lost: the server decides whether it still works.
        self.error: Error | None = None
        self.acknowledged: int | None = None
        self.adopted: tuple[int, int] | None = None  # The version that was last reported as adopted, and `connects` at that time.
        self.connects = 0  # A restarted agent forgets which versions it was asked to keep.
        self.socket: sockets.socket | None = None
        self.started = threading.Event()  # Set after the first event or error.
        self.stopped = self.inherited = False

    def run(self) -> None:
        uwsgi, monkey = sys.modules.get("uwsgi"), sys.modules.get("gevent.monkey")
        if not getattr(uwsgi, "has_threads", True) and not (monkey and monkey.is_module_patched("threading")):
            # A log handler may use the database, and so wait for the secret that this thread has yet to fetch.
            message = "an idle worker will miss rotations of secret %s; set uWSGI's option enable-threads"
            start_thread("warn", lambda: log.warning(message, self.name))
        delay = 0.05
        while not self.stopped:
            try:
                self.socket = _new_socket(STREAM_TIMEOUT)
                with request(self.socket, self.client.socket, f"watch?name={self.name}&consumer={self.consumer}") as response:
                    self.connects += 1
                    for kind, body in events(response):
                        if self.stopped:
                            return
                        delay = 0.05
                        self._on_event(kind, body)
            except Exception as cause:
                # The message of an unexpected exception may quote the response.
                error = cause if isinstance(cause, Error) else Error(f"unexpected {type(cause).__name__} in the watch stream")
                if not self.stopped and str(error) != str(self.error):
                    log.warning("cannot watch secret %s, retrying: %s", self.name, error)
                self.current = self.current or self.client._fallback(self.name, error)
                self.error = error
                self._notify()
            time.sleep(delay)
            delay = min(2 * delay, 5.0 if self.error and self.error.permanent else 0.5)

    def _on_event(self, kind: str, body: dict[str, object]) -> None:
        if kind == "secret":
            self.current = self.client._last[self.name] = parse_secret(body)
            self.error = self.acknowledged = None  # A restarted agent may have missed the last acknowledgement.
        elif kind == "lease" and self.current and self.current.version == body["version"]:
            self.current = self.client._last[self.name] = dataclasses.replace(self.current, expires_at=parse_expiry(body))
        elif kind == "lost":
            self.client._last.pop(self.name, None)
            self.error = Error(f"the agent has no valid version of secret {self.name}: {body['reason']}", 503)
            log.warning("%s", self.error)
        self._notify()
        self.acknowledge()  # Keep-alive comments also lead here, which retries a failed acknowledgement.

    def _notify(self) -> None:
        self.started.set()
        for subscription in list(self.subscriptions):
            subscription.wake()

    def failure(self) -> Error:
        """Return a new exception that explains why there is no version."""
        error = self.error or Error(f"timed out waiting for secret {self.name} from the agent at {self.client.socket}")
        return Error("the client is closed") if self.stopped else Error(str(error), error.status)

    def acknowledge(self) -> None:
        with self.client._lock:
            if self.stopped or not self.current or (version := self.current.version) == self.acknowledged:
                return
            if not all(s.passive or s.acknowledged == version for s in self.subscriptions):
                return
            self.acknowledged = version
        if (error := self.post("ack", version=version)) and error.status != 409:
            self.acknowledged = None

    def post(self, action: str, **body: object) -> Error | None:
        """Send a request about this secret, and return the error if it fails."""
        try:
            with request(_new_socket(REQUEST_TIMEOUT), self.client.socket, f"secrets/{self.name}/{action}",
                         {**body, "consumer": self.consumer}):
                return None
        except Error as error:
            log.debug("cannot %s secret %s: %s", action, self.name, error)
            return error

    def stop(self) -> None:
        self.stopped = True
        del self.client._streams[self.name]
        if self.socket:
            with contextlib.suppress(OSError):
                self.socket.shutdown(sockets.SHUT_RDWR)
        self._notify()


class Subscription:
    """One user of a secret in this process. A passive one never uses an older version, so it need not acknowledge."""

    def __init__(self, client: Client, name: str, passive: bool = False) -> None:
        _check_name("secret name", name)
        self.client, self.name, self.passive = client, name, passive
        self.acknowledged: int | None = None
        self.adopted: int | None = None
        self._wakeups: queue.SimpleQueue[None] = queue.SimpleQueue()  # Unlike an Event, this is safe in a finalizer.
        self._stream: Stream | None = None

    def stream(self) -> Stream:
        """Return the secret's stream. The first call in each process joins it, and briefly waits for the agent's response."""
        if self._stream and not self._stream.inherited:
            return self._stream
        with self.client._lock:
            stream = self.client._streams.get(self.name) or Stream(self.client, self.name)
            if self not in stream.subscriptions:
                self._wakeups, self.acknowledged = queue.SimpleQueue(), None
                stream.subscriptions.append(self)
            if self.name not in self.client._streams:
                start_thread(f"watch-{self.name}", stream.run)
                self.client._streams[self.name] = stream
        stream.started.wait(min(1.0, self.client.timeout))
        self._stream = stream
        return stream

    def wake(self) -> None:
        if self._wakeups.empty():
            self._wakeups.put(None)

    def wait(self, timeout: float | None = None) -> None:
        """Wait until wake() has been called since the last wait. The stream calls it after each change."""
        with contextlib.suppress(queue.Empty):
            self._wakeups.get(timeout=timeout)

    def acknowledge(self, version: int) -> None:
        """Declare that this user has stopped using all older versions."""
        stream = self.stream()
        if self.acknowledged != version:  # Repeating another user's acknowledgement withdraws this user's reject.
            self.acknowledged, stream.acknowledged = version, None
        stream.acknowledge()

    def adopt(self, version: int) -> None:
        """Declare that only unused connections have older versions. This informs `leasekeeper wait`, and ends no grace period."""
        stream, self.adopted = self.stream(), version
        with self.client._lock:
            is_unanimous = all(s.passive or version in (s.acknowledged, s.adopted) for s in stream.subscriptions)
            if not is_unanimous or stream.adopted == (version, stream.connects):
                return
            stream.adopted = version, stream.connects
        stream.post("report", version=version, event="adopted")

    def close(self) -> None:
        with self.client._lock:
            if not (stream := self._stream) or stream.stopped or self not in stream.subscriptions:
                return
            stream.subscriptions.remove(self)
            if not stream.subscriptions:
                stream.stop()
        stream.acknowledge()


def start_thread(name: str, target: Callable[[], None]) -> None:
    def run() -> None:
        target()
        # Under gevent a thread survives a fork, but the threading module forgets it, and raises KeyError if it ends.
        while os.getpid() != parent:
            time.sleep(3600)

    parent = os.getpid()
    threading.Thread(target=run, name=f"leasekeeper-{name}", daemon=True).start()


def _new_socket(timeout: float) -> sockets.socket:
    try:
        sock = sockets.socket(sockets.AF_UNIX)
    except OSError as error:
        raise Error(f"cannot create a socket: {error}") from None
    sock.settimeout(timeout)
    return sock


def _after_fork() -> None:
    for client in _clients:
        client._after_fork()


os.register_at_fork(after_in_child=_after_fork)
