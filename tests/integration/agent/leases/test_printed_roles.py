"""The MySQL roles that the manual prints use TLS to a remote server, and end a revoked user's access."""

import contextlib
import itertools
import re
import shlex
import subprocess

import pymysql
import pytest

import plain_shell
from manual import blocks_in, section_of
from remote_database import REMOTE, make_certificate, remote_database, transports
from servers import OpenBao, bao_program, wait_until

pytestmark = [pytest.mark.vault, pytest.mark.mysql]

NUMBERS = itertools.count()
(SIDECAR,) = blocks_in(section_of("docs/CONTAINERS.md", "The database role"))
TUTORIAL = blocks_in(section_of("docs/GETTING-STARTED.md", "rotating database user"))[0].partition("vault kv put")[0]
FAILOVER = blocks_in(section_of("docs/OPERATING.md", "fails over"))[0].partition(" &&\n    vault kv patch")[0]
on_both_pages = pytest.mark.parametrize("script", [SIDECAR, TUTORIAL], ids=["sidecar", "tutorial"])


class Site:
    def __init__(self, bao, database):
        self.bao, self.vault, self.database = bao, bao.vault(), database

    def run(self, script, **variables):
        setup = (f'vault() {{ {shlex.quote(bao_program())} "$@"; }}\n'
                 f'mysql() {{ {self.database.client_program} --defaults-file={self.database.client_config} "$@"; }}')
        env = {"PATH": "/usr/bin:/bin", "HOME": self.bao.keys, "VAULT_ADDR": self.bao.address, "VAULT_CACERT": self.bao.ca_file,
               "VAULT_TOKEN": self.vault.token, "VAULT_FORMAT": "json", "DB_HOST": REMOTE, "DB_PORT": str(self.database.port)}
        return subprocess.run(plain_shell.arguments(script, setup), env=env | variables, capture_output=True, text=True, check=False)

    def create_role(self, name, script=SIDECAR, **variables):
        """Run a page's commands for an application with this name, and with the account vault_NAME."""
        script = re.sub(r"(USER |TO |username=)vault\b", r"\1vault_myapp", script).replace("vault secrets enable database", ":")
        return self.run(re.sub("myapp|notes", name, script), **variables)

    def issue(self, role):
        return self.vault.read(f"database/creds/{role}")

    def revoke(self, lease):
        self.vault.write("sys/leases/revoke", {"lease_id": lease["lease_id"], "sync": True})

    def connect(self, lease, database):
        login = lease["data"]
        return pymysql.connect(host="127.0.0.1", port=self.database.port, user=login["username"], password=login["password"],
                               database=database, ssl={"check_hostname": False})

    def sessions(self, lease):
        return self.database.sql(f"SELECT ID FROM information_schema.PROCESSLIST WHERE USER = '{lease['data']['username']}'")


@pytest.fixture(scope="module")
def site(scratch):
    bao = OpenBao(scratch, "printed-roles-vault")
    try:
        bao.start()
        bao.vault().write("sys/mounts/database", {"type": "database"})
        with remote_database(scratch, "printed-roles") as database:
            yield Site(bao, database)
    finally:
        bao.stop()


@pytest.fixture
def name():
    return f"app{next(NUMBERS)}"


def succeeds(done):
    assert done.returncode == 0, done.stdout + done.stderr


def test_revocation_ends_every_session_of_only_that_user(site, name):
    succeeds(site.create_role(name))
    succeeds(site.create_role(f"{name}b"))  # A second application must not take the procedure from the first.
    old, current = site.issue(name), site.issue(name)
    with contextlib.ExitStack() as stack:
        idle, in_transaction, bystander = (stack.enter_context(site.connect(lease, name)) for lease in (old, old, current))
        bystander.query("CREATE TABLE notes (id INT)")
        in_transaction.query("INSERT INTO notes VALUES (1)")
        site.revoke(old)
        wait_until("the sessions to end", lambda: not site.sessions(old))
        for session in idle, in_transaction:
            with pytest.raises(pymysql.OperationalError):
                session.query("DROP TABLE notes")
        site.database.sql(f"CALL vault_admin.end_sessions('{current['data']['username']}')")  # It spares a user that exists.
        assert bystander.query("SELECT * FROM notes") == 0
    site.revoke(site.issue(f"{name}b"))


def test_second_run_leaves_vault_its_account_and_the_role_its_changes(site, name):
    succeeds(site.create_role(name))
    lease = site.issue(name)
    site.vault.write(f"database/roles/{name}", {"default_ttl": "5m"})
    site.database.sql("DROP DATABASE vault_admin")  # An earlier release had no procedure, and its upgrade is this second run.
    assert "Access denied" in site.create_role(name).stderr
    site.vault.write(f"database/reset/{name}")
    site.revoke(lease)
    assert site.issue(name)["lease_duration"] == 300


@pytest.mark.parametrize(("host", "transport"), [(REMOTE, "SSL/TLS"), ("127.0.0.1", "TCP/IP")])
@on_both_pages
def test_role_uses_tls_unless_the_server_is_local(site, name, script, host, transport):
    succeeds(site.create_role(name, script, DB_HOST=host))
    site.revoke(site.issue(name))
    assert transports(site.database, f"vault_{name}") == {transport}


@on_both_pages
def test_role_verifies_the_server_with_a_ca(site, name, script, tmp_path):
    assert "unknown authority" in site.create_role(name, script, DB_CACERT=make_certificate(tmp_path, "other")).stderr
    site.database.sql(f"DROP USER vault_{name}; DROP DATABASE {name}")
    succeeds(site.create_role(name, script, DB_CACERT=site.database.ca_file))
    site.revoke(site.issue(name))
    assert transports(site.database, f"vault_{name}") == {"SSL/TLS"}


def test_move_from_a_local_to_a_remote_server_adds_tls(site, name):
    succeeds(site.create_role(name, DB_HOST="127.0.0.1"))
    succeeds(site.run(FAILOVER.replace("notes", name)))
    site.revoke(site.issue(name))
    assert transports(site.database, f"vault_{name}") == {"TCP/IP", "SSL/TLS"}


def test_failover_keeps_verifying_the_server(site, name):
    """The certificate names only REMOTE, and the system's CAs do not include it."""
    failover = FAILOVER.replace("notes", name)
    succeeds(site.create_role(name, DB_CACERT=site.database.ca_file))
    assert "x509" in site.run(failover, DB_HOST="LOCALHOST").stderr
    succeeds(site.run(failover))
    site.revoke(site.issue(name))
    assert transports(site.database, f"vault_{name}") == {"SSL/TLS"}

    url = f"{{{{username}}}}:{{{{password}}}}@tcp({REMOTE}:{site.database.port})/?tls=true"
    site.vault.write(f"database/config/{name}", {"connection_url": url, "tls_ca": "", "verify_connection": False})
    assert "x509" in site.run(failover.replace("connection_url=", "verify_connection=true connection_url=")).stderr
