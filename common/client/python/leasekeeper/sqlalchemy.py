"""Rotates the credentials of a SQLAlchemy engine's connection pool."""

from __future__ import annotations

import asyncio
import contextlib
import ctypes
import logging
import os
import re
import threading
import time
import weakref
from typing import TYPE_CHECKING, Any

from sqlalchemy import event, pool, util
from sqlalchemy.engine import Engine

from ._client import Client, Stream, Subscription
from ._protocol import Error, Secret

if TYPE_CHECKING:
    from sqlalchemy.ext.asyncio import AsyncEngine

__all__ = ["manage"]

log = logging.getLogger("leasekeeper")
_managers: weakref.WeakSet[_Manager] = weakref.WeakSet()
_default_clients: dict[str, Client] = {}

REFUSED_WAIT = 5.0  # Seconds that a refused login waits for working credentials.
POLL_INTERVAL = 0.1

# MySQL error numbers and PostgreSQL SQLSTATEs. MySQL 8.4 reports some unknown users as 1524. libpq has no SQLSTATE for logins.
LOGIN_REFUSED = {1044, 1045, 1130, 1524, 1698, 1862, 3118, 4151, "28000", "28P01", "42501"}
LOGIN_REFUSED_TEXT = re.compile(r'authentication failed|not permitted to log in|role ".*" does not exist|denied for database')
# The sessions of a dropped user stay open, but lose their privileges.
PRIVILEGE_MISSING = {1044, 1045, 1142, 1143, 1370, "42501", "42704"}


def manage(engine: Engine | AsyncEngine, name: str, client: Client | None = None) -> None:
    """Make engine log in with the username and password of a secret, and replace its connections when the secret rotates.

    Raises Error if the agent refuses the secret. If the agent is down, the first connection waits for it instead.
    """
    sync_engine = getattr(engine, "sync_engine", engine)
    if not isinstance(sync_engine, Engine):
        raise TypeError(f"engine must be an Engine or an AsyncEngine, not {type(engine).__name__}")
    if any(manager.dialect is sync_engine.dialect for manager in list(_managers)):
        raise Error("this engine is already managed; call manage() once for each engine")
    if client is None:
        client = Client()
        client = _default_clients.setdefault(client.socket, client)
    subscription = Subscription(client, name)
    stream = subscription.stream()
    try:
        if stream.error and stream.error.permanent:
            raise stream.failure()
        if stream.current:
            _credentials(stream.current)
    except Error:
        subscription.close()
        raise
    _managers.add(_Manager(sync_engine, subscription))


def _credentials(secret: Secret) -> dict[str, str]:
    if not all(isinstance(secret.data.get(field), str) for field in ("username", "password")):
        raise Error(f"secret {secret.name} is not a database credential: it needs the string fields username and password")
    return {"user": secret.data["username"], "password": secret.data["password"]}


def _has_code(error: BaseException, codes: set[Any]) -> bool:
    found = [*error.args[:1], *(getattr(error, field, None) for field in ("sqlstate", "pgcode", "errno"))]
    return any(isinstance(code, (int, str)) and code in codes for code in found)


def _is_refusal(error: Exception) -> bool:
    return isinstance(error, Error) or _has_code(error, LOGIN_REFUSED) or bool(LOGIN_REFUSED_TEXT.search(str(error)))


class _Session:
    """An open or opening database connection. The pool's record owns it, so it also ends if the record is garbage collected."""

    version: int | None = None  # None once the connection is closed.
    connection_id: int | None = None
    record: weakref.ref[Any] | None = None  # None once the pool has been told to replace the connection.


class _Manager:
    """The event listeners of one engine, and the thread that verifies new versions and closes old connections.

    There is no checkout or checkin listener, because those would slow down every transaction.
    """

    def __init__(self, engine: Engine, subscription: Subscription) -> None:
        self.engine, self.dialect, self.subscription = weakref.ref(engine), engine.dialect, subscription
        self.reset()
        event.listen(engine, "do_connect", self.connect)
        event.listen(engine, "connect", self.on_connect)
        event.listen(engine, "close", lambda connection, record: self.on_close(connection))
        event.listen(engine, "close_detached", self.on_close)
        # The dialect sees every database error. In SQLAlchemy 1.4, a handle_error listener would slow down every statement.
        self.is_disconnect = self.dialect.is_disconnect
        self.dialect.is_disconnect = self.on_error  # type: ignore[method-assign]
        engine.pool._invalidate(None)  # type: ignore[arg-type]  # Replaces earlier connections at their next checkout.
        weakref.finalize(engine, subscription.wake).atexit = False
        self.start()

    def reset(self) -> None:
        self.lock = self.subscription.client._lock  # Finalizers take locks in any order, so there is only one.
        self.thread: threading.Thread | None = None
        self.sessions: weakref.WeakSet[_Session] = weakref.WeakSet()
        self.pools: weakref.WeakSet[pool.Pool] = weakref.WeakSet()  # After dispose(), connections return to the previous pool.
        self.loop: asyncio.AbstractEventLoop | None = None
        self.closing: Any = None  # The future of close_idle() on that loop.
        self.arguments: tuple[list[Any], dict[str, Any]] | None = None  # Those of the driver's last connect().
        self.working: Secret | None = None  # The newest version that the database has not refused.
        self.suspect = False  # An error suggests that the current version was revoked.

    def start(self) -> Stream:
        stream = self.subscription.stream()
        with self.lock:
            if not self.thread:
                thread = threading.Thread(target=self.run, args=[stream], name=f"leasekeeper-pool-{stream.name}", daemon=True)
                thread.start()
                self.thread = thread
        return stream

    # These methods run in the application's threads and tasks.

    def connect(self, dialect: Any, record: Any, args: list[Any], params: dict[str, Any]) -> Any:
        stream = self.start()
        deadline = time.monotonic() + stream.client.timeout
        while stream.stopped or not stream.current:
            if stream.stopped or (stream.error and stream.error.permanent) or time.monotonic() >= deadline:
                raise stream.failure()
            self.sleep(POLL_INTERVAL)
        session = _Session()
        with self.lock:
            session.version = stream.current.version
            self.arguments = list(args), dict(params)
            self.loop = asyncio.get_running_loop() if dialect.is_async else None
            self.sessions.add(session)
            if engine := self.engine():
                self.pools.add(engine.pool)
        try:
            connection = self.login_with_retries(stream, session, record, args, params)
        except BaseException:
            session.version = None
            raise
        session.connection_id, session.record = id(connection), weakref.ref(record)
        record.info[self] = session
        return connection

    def login_with_retries(self, stream: Stream, session: _Session, record: Any, args: list[Any], params: dict[str, Any]) -> Any:
        """Log in with the newest version. If it is refused, alternate between the last working one and the newest."""
        deadline, fall_back = time.monotonic() + REFUSED_WAIT, False
        while True:
            with self.lock:  # The version must count as in use from the moment it is chosen.
                secret = self.working if fall_back else stream.current
                assert secret
                session.version = secret.version
            try:
                connection = self.login(secret, record, args, params)
            except Exception as error:
                # A server may report a refusal in another language, but it names the user.
                if not fall_back and (_is_refusal(error) or secret.data["username"] in str(error)):
                    self.report_suspicion()
                if not _is_refusal(error) or time.monotonic() >= deadline:
                    raise
            else:
                self.mark_working(stream, secret)
                return connection
            fall_back = not fall_back and self.working is not None and self.working.version != secret.version
            if not fall_back:
                self.sleep(0.25)

    def login(self, secret: Secret, record: Any, args: list[Any], params: dict[str, Any]) -> Any:
        args, params = list(args), {**params, **_credentials(secret)}
        params.pop("passwd", None)  # This is mysqlclient's name for a password in the URL.
        # SQLAlchemy skips the remaining do_connect listeners once one returns a connection. They may set TLS options.
        listeners = list(self.dialect.dispatch.do_connect)
        for listener in listeners[listeners.index(self.connect) + 1:]:
            if (connection := listener(self.dialect, record, args, params)) is not None:
                return connection
        return self.dialect.connect(*args, **params)

    def mark_working(self, stream: Stream, secret: Secret) -> None:
        with self.lock:
            if stream.current and stream.current.version == secret.version:
                self.working = secret

    def sleep(self, seconds: float) -> None:
        if self.dialect.is_async:
            util.await_only(asyncio.sleep(seconds))
        else:
            time.sleep(seconds)

    def is_old(self, session: _Session | None) -> bool:
        return session is None or (self.working is not None and session.version not in (None, self.working.version))

    def on_connect(self, connection: Any, record: Any) -> None:
        if self not in record.info:
            raise Error("cannot set the credentials: the engine has a creator, or an earlier do_connect listener that connects")

    def on_close(self, connection: Any) -> None:
        with self.lock:
            for session in self.sessions:
                if session.connection_id == id(connection):
                    session.version = None

    def on_error(self, e: Any, connection: Any, cursor: Any) -> bool:
        if connection is not None and _has_code(e, PRIVILEGE_MISSING):
            self.report_suspicion()
        return self.is_disconnect(e, connection, cursor)

    def report_suspicion(self) -> None:
        if not self.suspect:
            self.suspect = True
            self.subscription.wake()

    # These methods run in the manager's thread.

    def run(self, stream: Stream) -> None:
        version, next_login, delay = None, 0.0, 0.0
        while self.engine() and not stream.stopped:
            busy = False
            if secret := stream.current:
                if secret.version != version:
                    version, next_login, delay = secret.version, 0.0, 0.0
                if self.needs_verifying(secret) and time.monotonic() >= next_login:
                    delay = 0.0 if self.verify(stream, secret) else min(delay + 0.8, 5.0)
                    next_login = time.monotonic() + (delay or 1.0)
                busy = not self.retire_old(secret) or self.suspect
            self.subscription.wait(POLL_INTERVAL if busy else None)
        if not stream.inherited:
            self.subscription.close()

    def needs_verifying(self, secret: Secret) -> bool:
        with self.lock:
            if self.arguments is None:
                return False
            if self.working:
                return self.suspect or self.working.version != secret.version
            # The engine's first login may still be under way, and it tests the version by itself.
            return self.suspect or all(session.version != secret.version for session in self.sessions)

    def verify(self, stream: Stream, secret: Secret) -> bool:
        """Log in once, and reject the version if it is refused. Old connections stay open until a new version has passed."""
        def try_login() -> None:
            assert self.arguments
            self.login(secret, None, *self.arguments).close()

        suspect, self.suspect = self.suspect, False
        try:
            if self.dialect.is_async:
                asyncio.run(util.greenlet_spawn(try_login))
            else:
                try_login()
        except Exception as error:
            # Any other error says nothing about the credentials, and closing old connections may even cure it.
            if _is_refusal(error):
                log.warning("the database refused version %d of secret %s (%s)", secret.version, secret.name, type(error).__name__)
                stream.post("reject", version=secret.version, reason="denied")
                self.suspect = True
                return False
        if suspect and (not self.working or self.working.version == secret.version):
            stream.post("reject", version=secret.version, reason="suspect")  # The agent only checks that the lease exists.
        self.mark_working(stream, secret)
        return True

    def retire_old(self, secret: Secret) -> bool:
        """Close the idle connections of older versions. If none remains open, acknowledge and return True."""
        with self.lock:
            if self.loop and self.loop.is_closed():
                self.sessions.clear()  # Connections cannot be used, or closed, without their event loop.
            in_use = {session.version for session in self.sessions} - {None}
            working = {self.working.version if self.working else None} if self.arguments else set()
            loop, pools, old = self.loop, list(self.pools), list(filter(self.is_old, self.sessions))
        if (in_use | working) <= {secret.version}:
            self.subscription.acknowledge(secret.version)
            return True
        for session in old:
            if (record := session.record and session.record()) and record.dbapi_connection is not None:
                session.record = None
                record.invalidate(soft=True)  # A busy pool may hand the connection out again before close_idle() sees it.
        if old and not loop:
            self.close_idle(pools)
        elif old and loop and loop.is_running() and (not self.closing or self.closing.done()):
            with contextlib.suppress(RuntimeError):  # The loop has just been closed.
                self.closing = asyncio.run_coroutine_threadsafe(util.greenlet_spawn(self.close_idle, pools), loop)
        return False

    def close_idle(self, pools: list[Any]) -> None:
        # SQLAlchemy has no public way to take an idle connection without waiting for one or opening one. Closing a connection
        # that is still in the queue would race with a checkout, and dispose() would let the pool exceed its limit.
        for queue_pool in (p for p in pools if isinstance(p, pool.QueuePool)):
            idle = []
            with contextlib.suppress(util.queue.Empty):
                for _ in range(queue_pool.checkedin()):
                    idle.append(queue_pool._pool.get(False))
            idle.sort(key=lambda record: self.is_old(record.info.get(self)), reverse=True)
            try:
                while idle:
                    if self.is_old(idle[-1].info.get(self)):
                        idle[-1].close()
                        idle[-1].info.pop(self, None)  # There is no close event for a connection whose setup failed.
                    queue_pool._return_conn(idle.pop())
            finally:
                for record in idle:
                    queue_pool._return_conn(record)


def _after_fork() -> None:
    for manager in _managers:
        if engine := manager.engine():
            # The pool's connections belong to the parent. Some drivers end the session in their destructor, so the child must
            # never free them, not even when the interpreter exits.
            for inherited in {engine.pool, *manager.pools}:
                ctypes.pythonapi.Py_IncRef(ctypes.py_object(inherited))
            engine.dispose(close=False)
        manager.reset()


os.register_at_fork(after_in_child=_after_fork)
