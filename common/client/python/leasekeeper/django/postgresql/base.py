"""Django loads the class DatabaseWrapper from this module."""

import threading
import types
from typing import Any

from django.db.backends.postgresql import base, client

from .._wrapper import POSTGRESQL_IDLE, ManagedClient, ManagedWrapper, as_operational_error

_IN_TRANSACTION = 2  # This is a value of libpq's PQtransactionStatus().
_HAS_ONLY_READ = """
    SELECT txid_current_if_assigned() IS NULL AND current_setting('transaction_isolation') = 'read committed' AND NOT EXISTS (
        SELECT FROM pg_locks WHERE pid = pg_backend_pid() AND locktype <> 'virtualxid' AND mode <> 'AccessShareLock')"""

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

    def _transaction_status(self) -> int:
        return (self.connection.pgconn if base.is_psycopg3 else self.connection.info).transaction_status

    def _is_in_transaction(self) -> bool:
        return self._transaction_status() != POSTGRESQL_IDLE

    def _has_only_read(self) -> bool:
        """With AUTOCOMMIT off, any query begins a transaction, and a program that only reads has no reason to end it."""
        if self.autocommit or self._transaction_status() != _IN_TRANSACTION:
            return False
        try:
            with self.connection.cursor() as cursor:
                cursor.execute("SAVEPOINT leasekeeper")  # A failed check must not abort the application's transaction.
                try:
                    cursor.execute(_HAS_ONLY_READ)
                    return bool(cursor.fetchone()[0])
                finally:
                    cursor.execute("ROLLBACK TO leasekeeper; RELEASE leasekeeper")
        except self.Database.Error:
            return False
