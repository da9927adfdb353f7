"""What both backends add to Django's own.

A connection belongs to one thread, so only that thread closes it, and only where CONN_MAX_AGE could: between two requests or tasks.
Anywhere else, it may have state that outlives a transaction, such as the cursor of QuerySet.iterator() or an advisory lock.
"""

from __future__ import annotations

import contextlib
import threading
import time
from collections.abc import Iterator
from typing import Any

from django.core.exceptions import ImproperlyConfigured
from django.db import DatabaseError, OperationalError
from django.db.backends.base.base import NO_DB_ALIAS, BaseDatabaseWrapper
from django.db.backends.base.client import BaseDatabaseClient

from .._client import Client
from .._protocol import Error
from .._rotation import Credentials, Rotation, Session, Version, awaitable, default_client, run_blocking, try_statement

_rotations: dict[str, Rotation] = {}  # By alias. Django has a wrapper for each alias and thread.


def _read_settings(settings: dict[str, Any]) -> tuple[str, Client]:
    """Return the secret's name and the client for an entry of DATABASES."""
    options = dict(settings["LEASEKEEPER"]) if isinstance(settings.get("LEASEKEEPER"), dict) else {}
    if not isinstance(name := options.pop("secret", None), str):
        raise ImproperlyConfigured(f'{settings["ENGINE"]} needs the name of a secret; add "LEASEKEEPER": {{"secret": "NAME"}}')
    if unknown := options.keys() - {"socket", "consumer", "timeout"}:
        raise ImproperlyConfigured(f"unknown key {unknown.pop()!r} in LEASEKEEPER; use secret, socket, consumer or timeout")
    if settings["USER"] or settings["PASSWORD"] or settings["OPTIONS"].keys() & {"user", "password", "passwd"}:
        raise ImproperlyConfigured(f"the database logs in with secret {name}; remove its user and password from DATABASES")
    return name, default_client(**options)


def _read_credentials(settings: dict[str, Any]) -> Credentials:
    """Return credentials for a short task outside the rotation. They last for the grace period."""
    name, client = _read_settings(settings)
    return Version(client.get(name)).credentials()


@contextlib.contextmanager
def as_operational_error() -> Iterator[None]:
    """Report a missing secret as Django reports an unreachable database, which makemigrations and health checks expect."""
    try:
        yield
    except Error as error:
        raise OperationalError(str(error)) from error


class _Session(Session):
    """The wrapper owns the session."""

    def __init__(self) -> None:
        self.thread = threading.current_thread()


class ThreadRotation(Rotation):
    def retire(self, sessions: list[Any]) -> None:
        # The connection of a thread that has ended stays open until the garbage collector finds it.
        threads = threading.enumerate()
        for session in sessions:
            if isinstance(session, _Session) and session.thread not in threads:
                session.idle = True


class ManagedClient(BaseDatabaseClient):  # type: ignore[misc]
    """Gives the credentials to manage.py dbshell."""

    @classmethod
    def settings_to_cmd_args_env(cls, settings_dict: dict[str, Any], parameters: list[str]) -> Any:
        credentials = {key.upper(): value for key, value in _read_credentials(settings_dict).items()}
        return super().settings_to_cmd_args_env({**settings_dict, **credentials}, parameters)


class ManagedWrapper(BaseDatabaseWrapper):  # type: ignore[misc]
    """Nothing contacts the agent before the first connection, so commands such as collectstatic run without it."""

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._session: _Session | None = None
        self._between_requests = False
        if not self.settings_dict["OPTIONS"].get("pool"):  # A pool's cursors report errors by themselves.
            self.execute_wrappers.append(self._report_errors)

    def _rotation(self, kind: type[Rotation] = ThreadRotation) -> Any:
        if self.alias not in _rotations:
            _rotations.setdefault(self.alias, kind(*_read_settings(self.settings_dict)))
        return _rotations[self.alias]

    def _report_errors(self, execute: Any, sql: Any, params: Any, many: bool, context: Any) -> Any:
        try:
            return execute(sql, params, many, context)
        except DatabaseError as error:
            if self._session:
                self._rotation().on_statement_error(error.__cause__ or error)
            raise

    def get_new_connection(self, conn_params: dict[str, Any]) -> Any:
        connect, driver = super().get_new_connection, self.Database

        def test(credentials: Credentials) -> None:
            try_statement(driver.connect(**conn_params, **credentials))

        with as_operational_error():
            if self.alias == NO_DB_ALIAS:  # The test runner creates its database through this alias.
                return connect({**conn_params, **_read_credentials(self.settings_dict)})
            session, open_connection = _Session(), awaitable(lambda credentials: connect({**conn_params, **credentials}))
            connection = run_blocking(self._rotation().login(session, open_connection, test, awaitable(time.sleep)))
        self._session, self._between_requests = session, False
        return connection

    def close(self) -> None:
        try:
            super().close()
        finally:
            if self._session and (self.connection is None or self.closed_in_transaction):
                self._session.is_open, self._session = False, None

    def close_if_unusable_or_obsolete(self) -> None:
        super().close_if_unusable_or_obsolete()
        if self._session and not self.in_atomic_block:
            self._between_requests = self._session.idle = True
            if self._session.retired:
                self.close()

    def close_if_health_check_failed(self) -> None:
        """Django calls this before each cursor and transaction. The first call ends the pause between two requests."""
        if self._between_requests and self._session:
            self._between_requests = self._session.idle = False
            if self._session.retired and not self.in_atomic_block:
                self.close()
        if self.health_check_enabled:
            super().close_if_health_check_failed()
