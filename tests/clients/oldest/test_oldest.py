"""Each oldest version goes through a rotation and a revocation. The tests share their installations, so run them in one process."""

import contextlib
import socket
import ssl
import subprocess

import pytest

from driver import TOP, Driver, Program
from jvm import Jvm, jdbc_url
from pool_fixture import PoolFixture
from python_support import certificate_block
from servers import wait_until
import setups

POSTGRESQL, MYSQL = ("postgresql",), ("mysql",)


def python(version, *arguments):
    # -E ignores PYTHONPATH, so the driver finds only the installed library.
    return lambda: [setups.python(version), "-E", "-X", f"pycache_prefix={setups.BUILD}/pycache",
                    TOP / "tests/clients/pools/python/main.py", *arguments]


def hikari(mysql_scheme):
    return lambda: [*setups.java(setups.BOOT, setups.HIKARI), "example.PoolDriver", mysql_scheme]


# The drivers of ../pools: their servers, and a function that installs the driver and returns its command.
DRIVERS = {
    "python-sqlalchemy-pymysql": (MYSQL, python(setups.PYTHON, "sqlalchemy", "mysql+pymysql")),
    "python-sqlalchemy-mysqlclient": (MYSQL, python(setups.PYTHON, "sqlalchemy", "mysql+mysqldb")),
    "python-sqlalchemy-aiomysql": (MYSQL, python(setups.PYTHON, "sqlalchemy", "mysql+aiomysql")),
    "python-sqlalchemy-psycopg2": (POSTGRESQL, python(setups.PYTHON, "sqlalchemy", "postgresql+psycopg2")),
    "python-sqlalchemy-asyncpg": (POSTGRESQL, python(setups.PYTHON, "sqlalchemy", "postgresql+asyncpg")),
    "python-django": (POSTGRESQL + MYSQL, python(setups.PYTHON, "django")),
    "python-django-pool": (POSTGRESQL, python(setups.POOL_PYTHON, "django", "pool")),
    "python-psycopg-pool": (POSTGRESQL, python(setups.POOL_PYTHON, "psycopg")),
    "python-psycopg-pool-async": (POSTGRESQL, python(setups.POOL_PYTHON, "psycopg", "async")),
    "java-hikari": (POSTGRESQL + MYSQL, hikari("mariadb")),
    "java-hikari-connectorj": (MYSQL, hikari("mysql")),
    "go-sql": (POSTGRESQL + MYSQL, lambda: [setups.go(), "sql"]),
    "go-pgxpool": (POSTGRESQL, lambda: [setups.go(), "pgxpool"]),
}


@pytest.fixture
def pool(request, scratch, bao):
    """On PostgreSQL, unless the test names a server fixture as the parameter. The test starts the agent."""
    pool = PoolFixture(scratch, bao, request.getfixturevalue(getattr(request, "param", "postgresql")))
    yield pool
    pool.stop()
    for name in ("driver.log", "log"):
        print(f"--- {name}\n{pool.agent.read(name)[-6000:]}")


def leave_sessions_open(pool):
    """Change the role, so that a revocation takes only the privileges from a session. The pool then has no reason to log in."""
    if pool.is_postgresql:
        create = ["""CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}'""", 'GRANT ALL ON ledger, ledger_id_seq TO "{{name}}"']
        revoke = ['REVOKE ALL ON ledger, ledger_id_seq FROM "{{name}}"', 'DROP ROLE "{{name}}"']
    else:
        create = ["CREATE USER '{{name}}' IDENTIFIED BY '{{password}}'", f"GRANT ALL ON {pool.database}.ledger TO '{{{{name}}}}'"]
        revoke = ["DROP USER '{{name}}'"]
    pool.vault.write(f"{pool.mount}/roles/app", {"db_name": "db", "default_ttl": "1h", "max_ttl": "24h",
                                                 "creation_statements": create, "revocation_statements": revoke})


def check_rotation_and_revocation(pool, start_load, stop_load):
    """stop_load() returns the numbers of commits and failures, and may add the first error.

    The grace period and the agent's own lookup take 10 minutes, so each wait ends in time only if the library acts.
    """
    start_load()
    old = pool.wait_for_commit()
    pool.rotate()
    pool.wait_for_commit(other_than={old})
    commits, failures, *error = stop_load()
    assert (int(commits), int(failures)) == (pool.rows(), 0), error
    start_load()
    pool.revoke_behind_agent()
    stop_load()


@pytest.mark.parametrize("sessions", ["ended", "left_open"])
@pytest.mark.parametrize(("name", "pool"), [(name, server) for name in DRIVERS for server in DRIVERS[name][0]], indirect=["pool"])
def test_pool_rotates_and_recovers_from_a_revocation(name, pool, sessions):
    servers, install = DRIVERS[name]
    driver = Driver(name, install(), servers)
    if sessions == "left_open":
        leave_sessions_open(pool)
    pool.start_agent()
    server = ["server=postgresql"] if pool.is_postgresql else ["server=mysql", f"db_socket={pool.server.socket}"]
    program = Program(driver, pool.agent.dir / "driver.log")
    try:
        program("open", "main", *server, f"host={pool.host}", f"port={pool.port}", f"database={pool.database}",
                f"socket={pool.socket}", "secret=db", "consumer=main", "size=2")
        check_rotation_and_revocation(pool, lambda: program("load", "main", 3, 50, pool.insert), lambda: program("stop", "main"))
        program("close", "main")
    finally:
        status = program.stop()
    assert status == 0
    assert "Traceback" not in program.log.read_text() and "Exception in thread" not in program.log.read_text()


def test_java_spring_boot_bean_rotates_and_recovers_from_a_revocation(pool):
    command = setups.java(setups.BOOT, None)
    pool.start_agent()
    with contextlib.closing(Jvm(pool.agent.dir / "driver.log", pool.socket, java=command)) as java:
        java("spring", f"--spring.datasource.url={jdbc_url(pool)}", "--spring.datasource.hikari.maximum-pool-size=2")
        check_rotation_and_revocation(pool, lambda: java.start_load(pool.insert, threads=3), java.stop_load)


def test_python_client_follows_a_certificate(pool):
    def served_serial():
        with context.wrap_socket(socket.create_connection(("127.0.0.1", port), 60), server_hostname="localhost") as tls:
            return int(tls.getpeercert()["serialNumber"], 16)

    command = [setups.python(setups.PYTHON), "-BI", setups.HERE / "tls_server.py"]
    block, ca = certificate_block(pool)
    context = ssl.create_default_context(cadata=ca)
    pool.start_agent(more=block)
    with subprocess.Popen(command, env={"LEASEKEEPER_SOCKET": pool.socket}, stdout=subprocess.PIPE, text=True) as server:
        try:
            port, old = int(server.stdout.readline()), int(server.stdout.readline(), 16)
            assert served_serial() == old
            pool.agent.ask("POST", "rotate/tls")
            new = int(server.stdout.readline(), 16)
            wait_until("the new certificate to be served", lambda: served_serial() == new != old)
        finally:
            server.kill()
