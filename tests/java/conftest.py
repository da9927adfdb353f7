"""Servers for the whole run; a database, an agent and a JVM for each test."""

import sys
from pathlib import Path

import pytest

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "integration"))

from jvm import Jvm
from pool_fixture import PoolFixture
from postgresql import PostgreSql
import servers


def pytest_configure(config):
    config.addinivalue_line("markers", "slow: waits for a long timeout; run.sh runs it only with -m slow")


@pytest.fixture(scope="session")
def scratch():
    scratch = servers.Scratch("leasekeeper-java")
    yield scratch
    scratch.remove()


def run(server):
    server.start()
    yield server
    server.stop()


@pytest.fixture(scope="session")
def bao(scratch):
    yield from run(servers.OpenBao(scratch))


@pytest.fixture(scope="session")
def postgresql(scratch):
    yield from run(PostgreSql(scratch))


@pytest.fixture(scope="session")
def mysql(scratch):
    yield from run(servers.new_database(scratch))


@pytest.fixture
def pool(request, scratch, bao):
    """On PostgreSQL, unless the test names a server fixture as the parameter."""
    pool = PoolFixture(scratch, bao, request.getfixturevalue(getattr(request, "param", "postgresql"))).start_agent()
    yield pool
    pool.stop()
    print(pool.agent.log()[-3000:])


@pytest.fixture
def java(pool):
    java = Jvm(pool.agent.dir / "java.log", pool.socket)
    yield java
    java.close()
    print(java.log()[-6000:])
