"""Fixtures: servers for the whole run, a stand for each test, the rule that a daemon ends cleanly."""

import os
import shutil
import sys

import pytest

from stand import TOP, Pair, Stand

# Rewriting the assertions of all tests takes several seconds, so the workers share the result.
sys.pycache_prefix, sys.dont_write_bytecode = os.path.join(TOP, "build", "pycache"), False
sys.path.insert(0, os.path.join(TOP, "tests", "fakes"))
pytest.register_assert_rewrite("faults", "oracle")
from pool_fixture import PoolFixture  # noqa: E402
from postgresql import PostgreSql  # noqa: E402
from scene import Scene  # noqa: E402
import faults  # noqa: E402
import oracle  # noqa: E402
import servers  # noqa: E402

pytest_plugins = ["faults", "selection"]
LOG_DIR = os.path.join(TOP, "build", "test-logs")
STANDS = ("stand", "own_stand", "short")  # fixtures


def pytest_configure_node(node):
    """The workers share one directory of initialised databases, which each server copies."""
    if not hasattr(node.config, "shared_scratch"):
        node.config.shared_scratch = servers.Scratch("leasekeeper-test")
        node.config.add_cleanup(node.config.shared_scratch.remove)
    node.workerinput["seeds"] = node.config.shared_scratch.seeds


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    outcome = yield
    report = outcome.get_result()
    if report.when == "call":
        item.test_failed = report.failed
        stand = item.funcargs.get("stand") or item.funcargs.get("own_stand") or item.funcargs.get("scene")
        if report.failed and stand:
            report.sections.append(("logs of the daemons", stand.keep_logs(item.name)))
            for log in stand.logs():
                with open(log, encoding="utf-8", errors="replace") as f:
                    tail = f.read()[-3000:]
                report.sections.append((os.path.basename(log), tail))


@pytest.fixture(scope="session")
def scratch(pytestconfig):
    scratch = servers.Scratch("leasekeeper-test", seeds=getattr(pytestconfig, "workerinput", {}).get("seeds"))
    yield scratch
    scratch.remove()


@pytest.fixture(scope="session")
def pair(scratch):
    """The servers that most tests share. Who seals, stops or fills something takes own_stand."""
    pair = Pair(scratch)
    yield pair
    pair.stop()


@pytest.fixture(scope="session")
def postgresql(scratch):
    server = PostgreSql(scratch)
    server.start()
    yield server
    server.stop()


@pytest.fixture
def pg_pool(scratch, pair, postgresql):
    """A PoolFixture on PostgreSQL. The test starts its agent."""
    fixture = PoolFixture(scratch, pair.bao, postgresql)
    yield fixture
    fixture.stop()


@pytest.fixture
def mysql_pool(scratch, pair):
    """A PoolFixture on MariaDB or MySQL. The test starts its agent."""
    fixture = PoolFixture(scratch, pair.bao, pair.mariadb)
    yield fixture
    fixture.stop()


@pytest.fixture(autouse=True)
def witness(request):
    """The oracle looks at the test's daemons after its body, before they are stopped."""
    stands = [request.getfixturevalue(name) for name in STANDS if name in request.fixturenames]
    yield
    if not getattr(request.node, "test_failed", True):
        for stand in stands:
            oracle.check(stand, *faults.asked(request.node))


def finish(request, stand):
    codes = stand.stop()
    if not getattr(request.node, "test_failed", True):
        assert all(code == 0 for code in codes), f"a daemon ended with {codes} on SIGTERM: {stand.keep_logs('end')}"


@pytest.fixture
def stand(request, scratch, pair):
    stand = Stand(scratch, pair, LOG_DIR)
    yield stand
    finish(request, stand)


@pytest.fixture
def scene(request, scratch):
    """An agent on a fake Vault. After a test that passed, the oracle checks it, and it must exit cleanly."""
    scene = Scene(scratch)
    yield scene
    passed = not getattr(request.node, "test_failed", True)
    try:
        if passed:
            scene.check(faults.asked(request.node)[1])
    finally:
        code = scene.close()
    assert not passed or code in (0, None), f"the agent ended with {code} on SIGTERM: {scene.keep_logs(request.node.name)}"


@pytest.fixture
def own_stand(request, scratch):
    """A stand on a pair of servers of its own."""
    pair = Pair(scratch, name=f"-own{Stand.number}")
    stand = Stand(scratch, pair, LOG_DIR)
    yield stand
    finish(request, stand)
    pair.stop()
    for folder in (pair.bao.folder, pair.mariadb.folder):
        shutil.rmtree(folder, ignore_errors=True)
