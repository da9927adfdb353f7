"""Reaches into the connections of database drivers, for what the DB-API does not offer."""

from __future__ import annotations

import contextlib
import inspect
import os
import socket
import threading
import weakref
from collections.abc import Callable, Iterator
from typing import Any

from ._client import start_thread


def statement_text(sql: object) -> str:
    """Drivers also accept bytes, and objects such as psycopg.sql.Composed, whose representation includes their text."""
    return sql.decode(errors="replace") if isinstance(sql, bytes) else str(sql)


def observe_queries(connection: Any, observe: Callable[[str], None]) -> None:
    """Pass the statements of all cursors to observe(). mysqlclient, PyMySQL and aiomysql send them with query()."""
    def query(sql: Any, *args: Any, **kwargs: Any) -> Any:
        observe(sql if type(sql) is str else statement_text(sql))
        return function(owner(), sql, *args, **kwargs)

    method = getattr(connection, "query", None)
    if inspect.ismethod(method) and hasattr(method.__self__, "__dict__"):
        function, owner = method.__func__, weakref.ref(method.__self__)  # A reference cycle would delay the connection's end.
        vars(method.__self__)["query"] = query


def _descriptor(connection: Any) -> int:
    if hasattr(connection, "fileno"):  # psycopg, psycopg2 and mysqlclient
        return int(connection.fileno())
    if stream := getattr(connection, "_transport", None) or getattr(connection, "_writer", None):  # asyncpg and aiomysql
        return int(stream.get_extra_info("socket").fileno())
    return int((getattr(connection, "_sock", None) or connection._usock).fileno())  # PyMySQL and pg8000


@contextlib.contextmanager
def time_limit(connection: Any, seconds: float) -> Iterator[None]:
    """Break the connection if the block takes too long. The drivers' own ways to cancel a query all wait for the server.

    Raises an exception if the connection is closed or its driver is unknown.
    """
    def guard() -> None:
        if finished.wait(seconds):
            os.close(descriptor)
            return
        with contextlib.suppress(OSError), socket.socket(fileno=descriptor) as stream:
            stream.shutdown(socket.SHUT_RDWR)

    finished = threading.Event()
    descriptor = os.dup(_descriptor(connection))  # The driver may close its own, whose number could then be reused.
    try:
        start_thread("time-limit", guard)
    except RuntimeError:  # The process has too many threads.
        os.close(descriptor)
        raise
    try:
        yield
    finally:
        finished.set()
