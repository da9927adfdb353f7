"""Django loads the class DatabaseWrapper from this module."""

import contextlib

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

    def _is_in_transaction(self) -> bool:
        """mysqlclient does not expose the status, so this takes a query. Most requests give no reason for one."""
        if not (session := self._own_session) or (self.autocommit and not session.may_have_begun):
            return False
        try:
            with contextlib.closing(self.connection.cursor()) as cursor:
                if "mariadb" in self.connection.get_server_info().lower():
                    cursor.execute("SELECT @@in_transaction")
                    session.may_have_begun = bool(cursor.fetchone()[0])
                else:  # MySQL has no such variable. This statement changes nothing, and fails in a transaction.
                    cursor.execute("SET @@transaction_read_only = @@SESSION.transaction_read_only")
                    session.may_have_begun = False
        except self.Database.Error:
            return True
        return session.may_have_begun
