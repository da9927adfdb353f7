"""The setup in "Roles that can be dropped" of docs/POSTGRESQL.md, as printed, on both sites."""

import contextlib
import itertools
import subprocess

import pytest

from manual import blocks_in, replace_all, section_of
from postgresql import program
from servers import wait_until
from sites import follow, host, hosts, on_sites, prefix, refuse, site  # noqa: F401

# ruff: noqa: F811

pytestmark = pytest.mark.vault

NUMBERS = itertools.count()


class Setup:
    """The site's own mount serves MariaDB, so each test has another one. It also has a database and accounts of its own."""

    def __init__(self, host, server):
        self.host, self.server, self.name = host, server, f"shop{next(NUMBERS)}"
        self.mount = f"{host.database_mount}-{self.name}"
        sql, commands = blocks_in(section_of("docs/POSTGRESQL.md", "Roles that can be dropped"))
        server.sql(sql.replace("notes", self.name))
        host.vault.write(f"sys/mounts/{self.mount}", {"type": "database"})
        self.commands = replace_all(commands, {
            " database/": f" {self.mount}/", "db.example:5432/notes": f"127.0.0.1:{server.port}/{self.name}",
            "notes_": f"{self.name}_"})
        self.initial = {"username": f"{self.name}_vault", "password": "initial"}

    def issue(self):
        return self.host.vault.read(f"{self.mount}/creds/{self.host.role}")

    @contextlib.contextmanager
    def session(self, login):
        with subprocess.Popen([program("psql"), "-XAtqw", "-h", "127.0.0.1", "-p", str(self.server.port), self.name], text=True,
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              env={"PGUSER": login["username"], "PGPASSWORD": login["password"]}) as psql:
            yield psql

    def accepts(self, login):
        with self.session(login) as psql:
            output = psql.communicate("SELECT 1;")[0]
        assert output == "1\n" or "password authentication failed" in output, output
        return output == "1\n"


@pytest.fixture
def setup(host, postgresql):
    return Setup(host, postgresql)


def first_row(session, sql):
    print(sql, file=session.stdin, flush=True)
    return session.stdout.readline().strip()


def test_role_is_dropped_although_it_created_tables(host, follow, setup):
    assert setup.accepts(setup.initial)
    follow(setup.commands)
    assert not setup.accepts(setup.initial)
    old, other = setup.issue(), setup.issue()
    host.vault.write("sys/leases/renew", {"lease_id": old["lease_id"]})

    with setup.session(old["data"]) as revoked, setup.session(other["data"]) as bystander:
        pid = first_row(revoked, "CREATE TABLE created (x int); DISCARD ALL; CREATE TABLE later (x int); SELECT pg_backend_pid();")
        assert first_row(bystander, "SELECT 1;") == "1"
        host.vault.write("sys/leases/revoke", {"lease_id": old["lease_id"], "sync": True})
        wait_until("the session to end", lambda: not setup.server.sql(f"SELECT 1 FROM pg_stat_activity WHERE pid = {int(pid)}"))
        assert "connection to server was lost" in revoked.communicate("SELECT 1;\n")[0]
        assert first_row(bystander, "DROP TABLE created, later; SELECT 2;") == "2"
    assert not setup.accepts(old["data"]) and setup.accepts(other["data"])


@on_sites("tutorial")
@pytest.mark.parametrize("refused", [1, 2])
def test_setup_can_be_repeated_after_a_later_refusal(host, setup, refused):
    """The first command needs the password `initial`, so that must be replaced last."""
    refuse(host, setup.commands, refused)
    host.sh(setup.commands)
    assert not setup.accepts(setup.initial) and setup.accepts(setup.issue()["data"])


@on_sites("tutorial")
def test_repeating_a_finished_setup_does_no_harm(host, setup):
    host.sh(setup.commands)
    assert "password authentication failed" in host.run(setup.commands).stderr
    assert setup.accepts(setup.issue()["data"])
