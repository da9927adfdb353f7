"""Rotates the credentials of a psycopg_pool connection pool."""

from __future__ import annotations

import asyncio
import functools
import time
import weakref
from typing import Any

import psycopg
from psycopg.conninfo import conninfo_to_dict
from psycopg_pool import AsyncConnectionPool, ConnectionPool, PoolClosed

from ._client import Client
from ._protocol import Error
from ._rotation import Credentials, Rotation, Session, awaitable, call_in_thread, call_on_loop, run_blocking, try_statement

__all__ = ["manage"]


def manage(pool: ConnectionPool[Any] | AsyncConnectionPool[Any], name: str, client: Client | None = None) -> None:
    """Make pool log in with the username and password of a secret, and replace its connections when the secret rotates.

    The pool must not be open yet. Raises Error if the agent refuses the secret. If the agent is down, the pool waits for it instead.
    """
    if not isinstance(pool, (ConnectionPool, AsyncConnectionPool)):
        raise TypeError(f"pool must be a ConnectionPool or an AsyncConnectionPool, not {type(pool).__name__}")
    if is_managed(pool):
        raise Error("this pool is already managed; call manage() once for each pool")
    if not pool.closed:
        raise Error("this pool is already open; create it with open=False, and open it after manage()")
    _check_no_credentials("" if callable(pool.conninfo) else pool.conninfo, {} if callable(pool.kwargs) else pool.kwargs or {})
    rotation = PoolRotation(name, client, pool)
    connection_class = rotation.connection_class(pool)
    rotation.prepare()
    pool.connection_class = connection_class


def is_managed(pool: Any) -> bool:
    return hasattr(pool.connection_class, "_leasekeeper_session")


def _check_no_credentials(conninfo: str, kwargs: dict[str, Any]) -> None:
    try:
        params = {**conninfo_to_dict(conninfo), **kwargs}
    except psycopg.ProgrammingError:
        params = None  # The message may quote a password, so it must not become the context of ours.
    if params is None:
        raise Error("the pool's conninfo is not a valid connection string or URL")
    if params.get("user") or params.get("password"):
        raise Error("the pool logs in with a secret; remove the user and password from its conninfo and kwargs")


class _Session(Session):
    """The connection owns the session."""

    connection: weakref.ref[Any] | None = None
    opened = next_drain = 0.0

    def __init__(self, pool: weakref.ref[Any], loop: asyncio.AbstractEventLoop | None) -> None:
        self.pool, self.loop = pool, loop


class PoolRotation(Rotation):
    """Serves one pool, or the successive pools of a Django database."""

    is_postgresql = True

    def is_closed(self) -> bool:
        return bool(getattr(self.owner(), "closed", False))

    def connection_class(self, pool: Any) -> Any:
        """Return a subclass of the pool's connection class that logs in through this rotation."""
        if not hasattr(pool, "drain"):
            raise Error("leasekeeper needs psycopg_pool 3.3 or later; upgrade psycopg-pool")
        rotation, base, pool_ref = self, pool.connection_class, weakref.ref(pool)
        is_async = isinstance(pool, AsyncConnectionPool)
        cursor_class = functools.cache(functools.partial(_reporting_cursor, self))

        async def sleep(seconds: float) -> None:
            if getattr(pool_ref(), "closed", True):
                raise PoolClosed("the pool was closed during a login")
            if is_async:
                await asyncio.sleep(seconds)
            else:
                time.sleep(seconds)

        async def login(connect: Any, conninfo: str, kwargs: dict[str, Any]) -> Any:
            def open_connection(credentials: Credentials) -> Any:
                return connect(conninfo, **{**kwargs, **credentials})

            async def test_async(credentials: Credentials) -> None:
                async with await open_connection(credentials) as connection:
                    await connection.execute("SELECT 1")

            def test(credentials: Credentials) -> None:
                if is_async:
                    asyncio.run(test_async(credentials))
                else:
                    try_statement(open_connection(credentials))

            _check_no_credentials(conninfo, kwargs)
            session = _Session(pool_ref, asyncio.get_running_loop() if is_async else None)
            connection = await rotation.login(session, open_connection if is_async else awaitable(open_connection), test, sleep)
            connection.cursor_factory, connection._leasekeeper_session = cursor_class(connection.cursor_factory), session
            session.opened, session.connection = time.monotonic(), weakref.ref(connection)
            return connection

        class Connection(base):  # type: ignore[misc, valid-type]
            _leasekeeper_session = None

            @classmethod
            def connect(cls, conninfo: str = "", **kwargs: Any) -> Any:
                coroutine = login(super().connect, conninfo, kwargs)
                return coroutine if is_async else run_blocking(coroutine)

        return Connection

    def retire(self, sessions: list[Any]) -> None:
        now, due = time.monotonic(), {}
        for session in sessions:
            if not isinstance(session, _Session) or not session.connection:
                continue
            if getattr(session.connection(), "closed", True):
                session.is_open = False
            elif now >= session.next_drain and (pool := session.pool()) and (not session.loop or session.loop.is_running()):
                # drain() misses a connection that the pool is still setting up, and nothing shows whether it did. It also replaces
                # the new connections, so it is repeated at intervals that grow with the age of the old one.
                session.next_drain = now + max(0.5, 2 * (now - session.opened))
                due[pool] = session.loop
        for pool, loop in due.items():
            if loop:
                call_on_loop(loop, pool.drain)
            else:
                call_in_thread(pool.drain)


def _reporting_cursor(rotation: Rotation, base: Any) -> Any:
    """Return a subclass of a cursor class that reports failed statements, which may reveal that the user was dropped."""
    def reporting(method: Any) -> Any:
        def call(*args: Any, **kwargs: Any) -> Any:
            try:
                return method(*args, **kwargs)
            except psycopg.Error as error:
                rotation.on_statement_error(error)
                raise

        async def call_async(*args: Any, **kwargs: Any) -> Any:
            try:
                return await method(*args, **kwargs)
            except psycopg.Error as error:
                rotation.on_statement_error(error)
                raise

        return functools.wraps(method)(call_async if issubclass(base, psycopg.AsyncCursor) else call)

    if not isinstance(base, type):  # A factory function cannot be subclassed.
        return base
    methods = {name: reporting(getattr(base, name)) for name in ("execute", "executemany")}
    return type(base.__name__, (base,), {"__slots__": (), **methods})
