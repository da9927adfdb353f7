"""A database, an agent and a JVM for each test."""

import pytest

from jvm import Jvm
from pool_fixture import PoolFixture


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
