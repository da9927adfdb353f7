"""notesd, driven over HTTP by notesd/main.py. It runs only its own statements, so a trigger does what the tests ask for."""

import sys
from typing import Any, Self

from daemons import bin_dir, schema
from driver import TOP, Driver
from ports import free_port
import scenario

TRIGGER = """
CREATE TRIGGER act BEFORE INSERT ON notes FOR EACH ROW BEGIN
    IF NEW.text LIKE 'INSERT INTO ledger %' THEN
        {insert};
    ELSEIF NEW.text LIKE '% FROM mysql.user' THEN
        SIGNAL SQLSTATE '42000' SET MYSQL_ERRNO = 1142, MESSAGE_TEXT = 'SELECT command denied';
    END IF;
    SET NEW.text = {login};
END
"""


def build() -> None:
    """notesd is built with the agent."""


class Scenario(scenario.Scenario):
    """Adds notesd's table, and the secret with the database's address."""

    table = "notes"

    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        self.sql(schema() + TRIGGER.format(insert=self.insert, login=self.login))
        self.dbinfo = self.write_address(self.port)

    def write_address(self, port: object) -> str:
        path: str = self.write_static_secrets({"dbinfo": {"host": self.host, "port": port, "database": self.database}})["dbinfo"]
        self.written_port = port
        return path

    def start_agent(self, in_secret: str = "", more: str = "", grace: str = "10m") -> Self:
        super().start_agent(in_secret, f'{more}\nsecret "dbinfo" {{\n path = "{self.dbinfo}"\n allow {{ user = "@UID" }}\n}}', grace)
        return self

    def open(self, **settings: object) -> scenario.Pool:
        if settings.get("port", self.written_port) != self.written_port:
            self.write_address(settings["port"])
            self.publish("dbinfo")
        return super().open(http_port=free_port(), **settings)


DRIVERS = [Driver("notesd", [sys.executable, "-B", str(TOP / "tests/clients/pools/notesd/main.py"), f"{bin_dir()}/notesd"], ("mysql",),
                  is_library=False)]
