"""Django loads the class DatabaseWrapper from this module."""

from django.db.backends.mysql import base, client, creation

from .._wrapper import ManagedClient, ManagedWrapper, credentials_in_settings


class DatabaseClient(ManagedClient, client.DatabaseClient):  # type: ignore[misc]
    pass


class DatabaseCreation(creation.DatabaseCreation):  # type: ignore[misc]
    def _clone_db(self, source_database_name: str, target_database_name: str) -> None:
        """For test --parallel, Django runs mysqldump and mysql without consulting client_class."""
        with credentials_in_settings(self.connection):
            super()._clone_db(source_database_name, target_database_name)


class DatabaseWrapper(ManagedWrapper, base.DatabaseWrapper):  # type: ignore[misc]
    client_class = DatabaseClient
    creation_class = DatabaseCreation
