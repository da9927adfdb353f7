"""The Python library with the drivers and servers of install-other.sh, which behave unlike those of the other tests."""

import contextlib
import shutil
import subprocess

import pytest

from agent_support import TOP
from pool_fixture import PoolFixture
from python_support import PROGRAMS, Program, ProgramError, environment, wait_until
import servers

PREFIX = TOP / "build/python-other"

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module", autouse=True)
def installation():
    subprocess.run([PROGRAMS / "install-other.sh"], check=True)


@contextlib.contextmanager
def application(pool, driver):
    """Yield a program whose engine logs in for each query."""
    app = Program(pool.start_agent(), driver, str(PREFIX / "bin/python"))
    try:
        app("engine = managed(poolclass=sqlalchemy.pool.NullPool)")
        yield app
    finally:
        app.stop()
        print(app.log.read_text()[-6000:])


def wait_for_user(app):
    def query():
        with contextlib.suppress(ProgramError):
            return app("user(engine)")

    return wait_until("a query to succeed", query, step=0.2)


def test_sqlalchemy_1_4_with_its_c_extensions_rotates(mysql_pool):
    with application(mysql_pool, "pymysql") as app:
        old = app("import sqlalchemy.cimmutabledict; user(engine)")
        mysql_pool.rotate()
        assert app("user(engine)") != old


def test_pg8000_notices_a_revocation_in_a_session_that_stays_open(pg_pool):
    pg_pool.vault.write(f"{pg_pool.mount}/roles/app", {
        "db_name": "db", "default_ttl": "1h",
        "creation_statements": ["""CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}'""",
                                'GRANT ALL ON ledger, ledger_id_seq TO "{{name}}"'],
        "revocation_statements": ['REVOKE ALL ON ledger, ledger_id_seq FROM "{{name}}"', 'DROP ROLE "{{name}}"']})
    with application(pg_pool, "pg8000") as app:
        app("load = Load(managed(), workers=1)")
        pg_pool.revoke_behind_agent()
        app("load.stop()")


def test_mariadb_connector_waits_for_the_replacement_of_a_refused_user(mysql_pool):
    with application(mysql_pool, "mariadbconnector") as app:
        first = app("user(engine)")
        mysql_pool.vault.write(f"sys/leases/revoke-prefix/{mysql_pool.path}", {"sync": True})
        second = app("user(engine)")
        mysql_pool.sql(f"ALTER USER {second} ACCOUNT LOCK")
        assert len({first, second, app("user(engine)")}) == 3


class MariaDbWithEd25519(servers.MariaDb):
    def _command(self):
        plugins = self.scratch.folder("ed25519-plugins", self.uid, 0o755)
        shutil.copy(PREFIX / "auth_ed25519.so", plugins)
        return [*super()._command(), f"--plugin-dir={plugins}", "--plugin-load-add=auth_ed25519"]


def test_revoked_user_is_replaced_although_the_server_asks_for_a_missing_plugin(request, scratch, pair):
    server = MariaDbWithEd25519(scratch, "mariadb-ed25519")
    server.start()
    request.addfinalizer(server.stop)
    # MariaDB gives an unknown user the plugin of an arbitrary account, so nearly all accounts must have this one.
    server.sql("CREATE USER " + ", ".join(f"other{number} IDENTIFIED VIA ed25519 USING PASSWORD('other')" for number in range(300)))
    pool = PoolFixture(scratch, pair.bao, server)
    request.addfinalizer(pool.stop)
    with application(pool, "pymysql") as app:
        for _ in range(4):
            old = app("user(engine)")
            pool.vault.write(f"sys/leases/revoke-prefix/{pool.path}", {"sync": True})
            assert wait_for_user(app) != old
            if "ed25519_password" in app.log.read_text():
                return
        pytest.fail("the server never asked for ed25519")


@pytest.mark.parametrize(("flags", "call", "warns"), [
    pytest.param([], "next(client.watch('db'))", True, id="no-threads"),
    pytest.param(["--enable-threads"], "next(client.watch('db'))", False, id="threads"),
    pytest.param([], "client.get('db')", False, id="plain-read")])
def test_library_warns_if_uwsgi_does_not_run_its_threads(mysql_pool, flags, call, warns):
    code = (f"import leasekeeper, os, threading; client = leasekeeper.Client(timeout=60); {call}; "
            "[each.join() for each in threading.enumerate() if 'warn' in each.name]; os._exit(7)")
    command = [PREFIX / "bin/uwsgi", "--socket", mysql_pool.agent.dir / "uwsgi.sock", "--need-app", "--lazy-apps", *flags,
               "--eval", code]
    result = subprocess.run(command, env=environment(mysql_pool.start_agent(), "pymysql"), stdin=subprocess.DEVNULL,
                            capture_output=True, text=True, timeout=120, check=False)
    assert result.returncode == 7, result.stderr
    assert ("set uWSGI's option enable-threads" in result.stderr) == warns
