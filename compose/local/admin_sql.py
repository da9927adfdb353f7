"""Runs SQL as the administrator of a MariaDB or MySQL server, on a connection that stays open between calls."""

import configparser
import contextlib

import pymysql  # type: ignore[import-untyped]

from programs import Failed

COM_RESET_CONNECTION = 0x1F


def _text(value: str | bytes | None) -> str:
    if value is None:
        return "NULL"
    return value.decode(errors="replace") if isinstance(value, bytes) else value


class AdminSql:
    """Calls from several threads at once get a connection each."""

    def __init__(self, client_config: str) -> None:
        self._client_config = client_config
        self._idle: list[pymysql.Connection] = []

    def _connect(self) -> pymysql.Connection:
        config = configparser.ConfigParser()
        config.read(self._client_config)
        client = config["client"]
        # Without converters, every value arrives as the server's own text.
        return pymysql.connect(unix_socket=client["socket"], user=client["user"], password=client["password"], charset="utf8mb4",
                               autocommit=True, client_flag=pymysql.constants.CLIENT.MULTI_STATEMENTS, conv={}, ssl_disabled=True)

    def _take(self) -> pymysql.Connection:
        while True:
            try:
                connection = self._idle.pop()
            except IndexError:
                return self._connect()
            with contextlib.suppress(pymysql.MySQLError):  # the server was restarted, or ended the session
                connection.ping(reconnect=False)
                return connection

    def _release(self, connection: pymysql.Connection) -> None:
        """End the session's locks, transaction and settings, as a disconnect would. PyMySQL has no public call for this."""
        with contextlib.suppress(pymysql.MySQLError):
            connection._execute_command(COM_RESET_CONNECTION, b"")
            connection._read_ok_packet()
            connection.set_charset("utf8mb4")
            connection.select_db("information_schema")  # the reset keeps the default database
            self._idle.append(connection)

    def run(self, statements: str) -> list[list[str]]:
        """Return the rows of all statements. The first statement that fails raises Failed, and the rest is not run."""
        try:
            connection = self._take()
            try:
                cursor = connection.cursor()
                cursor.execute(statements.strip())
                rows = list(cursor.fetchall())
                while cursor.nextset():
                    rows += cursor.fetchall()
            finally:
                self._release(connection)
        except pymysql.MySQLError as e:
            raise Failed(f"the database reported: {e}") from None
        return [[_text(value) for value in row] for row in rows]

    def close(self) -> None:
        while self._idle:
            with contextlib.suppress(pymysql.MySQLError):
                self._idle.pop().close()
