"""Installs a copy of the modules outside the checkout, as docs/CLIENTS.md describes, and runs outside/ with real servers."""

import contextlib
import re
import shutil
import subprocess

import pytest

from toolchain import LIBRARY, PROGRAMS, go

from pool_fixture import PoolFixture
from postgresql import PostgreSql
from python_support import certificate_block
import servers

SOURCE = PROGRAMS / "outside" / "outside_test.go"
PASSWORD = "a b@c:d/e?f#g%h&i=j+k'l\"m\\n(o)"


@pytest.fixture(scope="module")
def program(tmp_path_factory):
    directory = tmp_path_factory.mktemp("application")
    shutil.copytree(LIBRARY, directory / "third_party" / "leasekeeper")
    shutil.copy(SOURCE, directory)
    shutil.copy(PROGRAMS / "go.sum", directory)  # This saves the requests to the checksum database.
    go(directory, "mod", "init", "example/application")
    pins = re.findall(r"(\S+/(?:mysql|pgx/v5)) (v\S+)", (PROGRAMS / "go.mod").read_text())
    go(directory, "mod", "edit", "-replace", "leasekeeper=./third_party/leasekeeper",
       "-replace", "leasekeeper/lkpgx=./third_party/leasekeeper/lkpgx", *(f"-require={name}@{version}" for name, version in pins))
    go(directory, "mod", "tidy")
    go(directory, "test", "-vet=off", "-c", "-o", "program")
    return directory / "program"


@pytest.fixture(scope="module")
def started():
    """The scratch directory, OpenBao, MySQL and PostgreSQL."""
    with contextlib.ExitStack() as stack:
        scratch = servers.Scratch("leasekeeper-go")
        stack.callback(scratch.remove)
        bao, mysql, postgresql = servers.OpenBao(scratch), servers.new_database(scratch), PostgreSql(scratch)
        for server in bao, mysql, postgresql:
            stack.callback(server.stop)
            server.start()
        yield scratch, bao, mysql, postgresql


def account_block(pool):
    """Create an account whose password needs escaping in every kind of DSN, and return the block of its secret."""
    user, literal = f"{pool.database}_static", PASSWORD.replace("'", "''")
    if pool.is_postgresql:
        pool.sql(f"CREATE ROLE {user} LOGIN PASSWORD '{literal}'")
    else:
        literal = literal.replace("\\", "\\\\")
        pool.sql(f"CREATE USER {user} IDENTIFIED BY '{literal}'; GRANT ALL ON {pool.database}.* TO {user}")
    path = pool.write_static_secrets({"account": {"username": user, "password": PASSWORD}})["account"]
    return f'secret "punctuation" {{\n path = "{path}"\n allow {{ user = "@UID" }}\n}}'


@pytest.mark.parametrize("name", re.findall(r"^func (Test\w+)", SOURCE.read_text(), re.M))
def test_application_outside_the_checkout(program, started, name):
    scratch, bao, mysql, postgresql = started
    pool = PoolFixture(scratch, bao, mysql if "MySQL" in name else postgresql)
    try:
        pool.start_agent(more=account_block(pool) + certificate_block(pool)[0])
        env = {"LEASEKEEPER_SOCKET": pool.socket, "DATABASE": pool.database, "GORACE": "atexit_sleep_ms=0",
               "DATABASE_ADDRESS": str(pool.port if pool.is_postgresql else mysql.socket)}
        result = subprocess.run([program, "-test.v", "-test.timeout=5m", f"-test.run=^{name}$"], env=env, cwd="/",
                                capture_output=True, text=True, check=False)
        assert result.returncode == 0 and f"--- PASS: {name} " in result.stdout, result.stdout + result.stderr + pool.agent.log()
    finally:
        pool.stop()
