"""The setup in "Roles that can be dropped" of docs/POSTGRESQL.md, as printed, on both sites."""

import contextlib
import itertools
import shutil
import subprocess

import pytest

from manual import blocks_in, replace_all, section_of
from postgresql import PostgreSql, program
from remote_database import REMOTE, make_certificate
from servers import wait_until
from sites import follow, host, hosts, on_sites, prefix, refuse, site  # noqa: F401

# ruff: noqa: F811

pytestmark = pytest.mark.vault

NUMBERS = itertools.count()


class Setup:
    """The site's own mount serves MariaDB, so each test has another one. It also has a database and accounts of its own."""

    def __init__(self, host, server, ssl_mode="disable"):
        self.host, self.server, self.name = host, server, f"shop{next(NUMBERS)}"
        self.mount = f"{host.database_mount}-{self.name}"
        sql, commands = blocks_in(section_of("docs/POSTGRESQL.md", "Roles that can be dropped"))
        password, statements = host.sh(f'psql() {{ echo "$password"; cat; }}\n{sql}').split("\n", 1)
        server.sql(statements.replace("notes", self.name))
        host.vault.write(f"sys/mounts/{self.mount}", {"type": "database"})
        self.commands = f"export VAULT_FORMAT=json; password={password}\n" + replace_all(commands, {
            " database/": f" {self.mount}/", "db.example:5432/notes": f"127.0.0.1:{server.port}/{self.name}",
            "sslmode=require": f"sslmode={ssl_mode}",
            "notes_": f"{self.name}_"})
        self.initial = {"username": f"{self.name}_vault", "password": password}

    def issue(self):
        return self.host.vault.read(f"{self.mount}/creds/{self.host.role}")

    @contextlib.contextmanager
    def session(self, login, database=None):
        with subprocess.Popen([program("psql"), "-XAtqw", "-h", "127.0.0.1", "-p", str(self.server.port), database or self.name],
                              text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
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
def test_revocation_ends_a_session_in_another_database(host, setup):
    host.sh(setup.commands)
    old, other = setup.issue(), setup.issue()
    with setup.session(old["data"], "postgres") as revoked, setup.session(other["data"], "postgres") as bystander:
        pid = first_row(revoked, "SELECT pg_backend_pid();")
        assert first_row(bystander, "SELECT 1;") == "1"
        host.vault.write("sys/leases/revoke", {"lease_id": old["lease_id"], "sync": True})
        wait_until("the session to end", lambda: not setup.server.sql(f"SELECT 1 FROM pg_stat_activity WHERE pid = {int(pid)}"))
        assert first_row(bystander, "SELECT 2;") == "2"


@on_sites("tutorial")
def test_vault_connects_only_with_tls(host, postgresql, scratch):
    assert "refused TLS" in host.run(Setup(host, postgresql, "require").commands).stderr
    server = PostgreSql(scratch, "postgresql-tls")
    certificate = make_certificate(server.folder, "server")
    server.ids.give(certificate.with_suffix(".key"), server.uid, 0o600)
    ca = shutil.copy(certificate, scratch.top)  # where Vault can read it
    try:
        server.start("ssl=on", f"ssl_cert_file={certificate}", f"ssl_key_file={certificate.with_suffix('.key')}")
        verifying = Setup(host, server, f"verify-full&sslrootcert={ca}")
        assert "x509" in host.run(verifying.commands).stderr, "the certificate does not name 127.0.0.1"
        for setup, address in (Setup(host, server, "require"), "127.0.0.1"), (verifying, REMOTE):
            host.sh(setup.commands.replace("127.0.0.1", address))
            assert setup.accepts(setup.issue()["data"])
        used = server.sql("SELECT DISTINCT ssl FROM pg_stat_ssl JOIN pg_stat_activity USING (pid) WHERE usename LIKE '%_vault'")
        assert used == [["t"]]
    finally:
        server.stop()


@on_sites("tutorial")
@pytest.mark.parametrize("refused", [1, 2])
def test_setup_can_be_repeated_after_a_later_refusal(host, setup, refused):
    """The first command needs the first password, so that must be replaced last."""
    refuse(host, setup.commands, refused)
    host.sh(setup.commands)
    assert not setup.accepts(setup.initial) and setup.accepts(setup.issue()["data"])


@on_sites("tutorial")
def test_repeating_a_finished_setup_does_no_harm(host, setup):
    host.sh(setup.commands)
    assert "password authentication failed" in host.run(setup.commands).stderr
    assert setup.accepts(setup.issue()["data"])
