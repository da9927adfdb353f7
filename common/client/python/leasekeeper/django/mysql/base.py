"""Django loads the class DatabaseWrapper from this module."""

from django.db.backends.mysql import base, client

from .._wrapper import ManagedClient, ManagedWrapper


class DatabaseClient(ManagedClient, client.DatabaseClient):  # type: ignore[misc]
    pass


class DatabaseWrapper(ManagedWrapper, base.DatabaseWrapper):  # type: ignore[misc]
    client_class = DatabaseClient
