"""Django loads the class DatabaseWrapper from this module."""

import threading
import types
from typing import Any

from django.db.backends.postgresql import base, client

from .._wrapper import ManagedClient, ManagedWrapper, as_operational_error

_pool_lock = threading.Lock()


class DatabaseClient(ManagedClient, client.DatabaseClient):  # type: ignore[misc]
    pass


class DatabaseWrapper(ManagedWrapper, base.DatabaseWrapper):  # type: ignore[misc]
    client_class = DatabaseClient
    _pool: Any = types.SimpleNamespace(closed=True)

    @property
    def pool(self) -> Any:
        # Django reads this a dozen times in each request. It replaces a pool only after closing it.
        if (pool := self._pool) is None or not pool.closed:
            return pool
        with self._managed_login():
            pool = getattr(super(), "pool", None)  # Django has pools since 5.1, and opens them at their first use.
        if pool:
            from ...psycopg import PoolRotation, is_managed

            with _pool_lock:
                if not is_managed(pool):
                    pool.connection_class = self._rotation(PoolRotation).connection_class(pool)
        self._pool = pool
        return pool

    def get_new_connection(self, conn_params: dict[str, Any]) -> Any:
        if not (pool := self.pool):
            return super().get_new_connection(conn_params)
        if pool.closed:
            with as_operational_error():  # The pool would only log this error, and let the caller time out.
                self._rotation().start()
                self._rotation().check()
        return super(ManagedWrapper, self).get_new_connection(conn_params)
