"""A pytest plugin with the fixtures that all suites share: servers for the whole run, and daemons for one test."""

import os
import re
import shutil

import pytest

from stand import TOP, Pair, Stand
from pool_fixture import PoolFixture
from postgresql import PostgreSql
from scene import Scene
import faults
import oracle
import servers

LOG_DIR = os.path.join(TOP, "build", "test-logs")
STANDS = ("stand", "own_stand", "short")  # fixtures


@pytest.hookimpl(optionalhook=True)
def pytest_configure_node(node):
    """The workers share one directory of initialised databases, which each server copies."""
    if not hasattr(node.config, "shared_scratch"):
        node.config.shared_scratch = servers.Scratch("leasekeeper-test")
        node.config.add_cleanup(node.config.shared_scratch.remove)
    node.workerinput["seeds"] = node.config.shared_scratch.seeds


def exited_servers(fixtures):
    """Yield a report section for each Vault server that has exited by itself. Its log is deleted with the scratch directory."""
    candidates = [each.bao if isinstance(each, (Pair, Stand)) else each for each in fixtures]
    # In the cluster tests, a stand has only the cluster's address instead of a server.
    for server in {each for each in candidates if isinstance(each, servers.OpenBao)}:
        if server.process and not server.process.running():
            log = server.process.log_text()
            crash = re.search(r"^(panic|fatal error):.{,6000}", log, re.MULTILINE | re.DOTALL)  # Go's stack dump may be much longer.
            yield f"{server.name} exited with {server.process.popen.returncode}", crash[0] if crash else log[-3000:]


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    outcome = yield
    report = outcome.get_result()
    if report.failed:
        report.sections.extend(exited_servers(getattr(item, "funcargs", {}).values()))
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
    try:
        with oracle.closing_agents():  # those of fixtures that outlive a test
            yield scratch
    finally:
        scratch.remove()


@pytest.fixture(scope="session")
def pair(scratch):
    """The servers that most tests share. Who seals, stops or fills something takes own_stand."""
    pair = Pair(scratch)
    yield pair
    pair.stop()


def running(server):
    server.start()
    yield server
    server.stop()


@pytest.fixture(scope="session")
def bao(scratch):
    yield from running(servers.OpenBao(scratch, "openbao-single"))


@pytest.fixture(scope="session")
def mysql(scratch):
    yield from running(servers.new_database(scratch, "mariadb-single"))


@pytest.fixture(scope="session")
def postgresql(scratch):
    yield from running(PostgreSql(scratch))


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


@pytest.fixture
def closing_agents():
    """After the test's other fixtures have ended, the oracle stops and checks every agent that the test has created."""
    with oracle.closing_agents():
        yield


@pytest.fixture(autouse=True)
def witness(request, closing_agents):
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
