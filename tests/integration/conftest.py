"""Fixtures: servers for the whole run, a stand for each test, the rule that a daemon ends cleanly."""

import os
import shutil

import pytest

from stand import TOP, Pair, Stand
from pool_fixture import PoolFixture
from postgresql import PostgreSql
import servers

pytest.register_assert_rewrite("faults", "oracle")
import faults  # noqa: E402
import oracle  # noqa: E402

pytest_plugins = ["faults"]
LOG_DIR = os.path.join(TOP, "build", "test-logs")
STANDS = ("stand", "own_stand", "short")  # fixtures
LONGEST = ("test_http_tools", "test_rotation", "scenes", "test_fault_vault", "test_http_fuzz", "test_http_page",
           "test_engine_outage", "test_policy", "test_python_sqlalchemy")  # begin first

# Files whose tests, except the slow ones, get the marker vault or mysql.
MARKED_FILES = {
    "vault": ("test_logins", "test_engine_tokens", "test_rotation", "test_fault_leases", "test_made_is_owned", "test_static_role",
              "test_templates", "test_policy", "test_provisioning", "test_engine_restart", "test_engine_outage"),
    "mysql": ("test_app", "test_database", "test_fault_app_database", "test_fault_app_rotation", "test_provisioning"),
}


def pytest_configure(config):
    config.addinivalue_line("markers", "smoke: part of the named set that also runs under the sanitizers")
    config.addinivalue_line("markers", "root: proves a boundary between user ids; skipped unless started by root")
    config.addinivalue_line("markers", "vault: CI runs it on HashiCorp Vault too (make test-vault)")
    config.addinivalue_line("markers", "mysql: CI runs it on Oracle MySQL too, with both client libraries (make test-mysql)")
    config.option.loadscopereorder = False  # newer releases of xdist would begin with the files of most tests
    if hasattr(config, "workerinput"):  # ports of its own: one worker's may be free for a moment, and are not another's
        number, count = int(config.workerinput["workerid"][2:]), config.workerinput["workercount"]
        servers.port_range = servers.port_range[number % count::count]


def group_of(item):
    """What must run in one worker: the tests of a file, which share its fixtures; all scenes, which share a pool. A slow one alone."""
    if hasattr(item.function, "scene"):
        return "scenes"
    return item.name if is_alone(item) else item.path.stem


def is_alone(item):
    return item.get_closest_marker("slow") and not hasattr(item.function, "scenario")


@pytest.hookimpl(tryfirst=True)  # xdist reads the groups, and -m the markers, in later hooks
def pytest_collection_modifyitems(items):
    for item in items:
        item.add_marker(pytest.mark.xdist_group(group_of(item)))
        for marker, files in MARKED_FILES.items():
            if item.path.stem in files and not item.get_closest_marker("slow"):
                item.add_marker(marker)
    items.sort(key=lambda item: not is_alone(item) and group_of(item) not in LONGEST)
    if os.geteuid() != 0:
        skip = pytest.mark.skip(reason="needs root: without it all runs under one user id and there is no boundary")
        for item in items:
            if item.get_closest_marker("root"):
                item.add_marker(skip)


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    outcome = yield
    report = outcome.get_result()
    if report.when == "call":
        item.test_failed = report.failed
        stand = item.funcargs.get("stand") or item.funcargs.get("own_stand")
        if report.failed and stand:
            report.sections.append(("logs of the daemons", stand.keep_logs(item.name)))
            for log in stand.logs():
                with open(log, encoding="utf-8", errors="replace") as f:
                    tail = f.read()[-3000:]
                report.sections.append((os.path.basename(log), tail))


@pytest.fixture(scope="session")
def scratch():
    scratch = servers.Scratch("leasekeeper-test")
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
    """The oracle looks at the test's daemons after its body, before they are stopped. Who runs tests side by side asks it there."""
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
def own_stand(request, scratch):
    """A stand on a pair of servers of its own."""
    pair = Pair(scratch, name=f"-own{Stand.number}")
    stand = Stand(scratch, pair, LOG_DIR)
    yield stand
    finish(request, stand)
    pair.stop()
    for folder in (pair.bao.folder, pair.mariadb.folder):
        shutil.rmtree(folder, ignore_errors=True)
