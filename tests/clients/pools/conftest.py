"""Runs each test with each driver on each of its servers. A worker keeps its servers, and a driver's process serves all its tests."""

import fcntl
import functools
import importlib
import os
import re
from pathlib import Path

import pytest

HERE = Path(__file__).resolve().parent

from driver import TOP, Program
from scenario import PASSWORD, Scenario, prepare_postgresql, prepare_vault

LANGUAGES = [importlib.import_module(path.stem) for path in sorted(HERE.glob("drivers_*.py"))]
CRASH = re.compile(r"^Traceback|Exception in thread|^panic:|DATA RACE", re.M)


def pytest_addoption(parser):
    parser.addoption("--ci", action="store_true", help="run only the drivers that are registered for CI, and no slow tests")
    parser.addoption("--server", choices=("postgresql", "mysql"), help="run only the tests on this server")
    parser.addoption("--time-limits", action="store_true", help="check the time limits too; this needs an idle machine")


def pytest_generate_tests(metafunc):
    applies_to = getattr(metafunc.function, "applies_to", lambda driver, server: True)
    metafunc.parametrize(("language", "driver", "server"), [
        pytest.param(language, driver, server, id=f"{driver.name}-{server}", marks=pytest.mark.xdist_group(f"{driver.name}-{server}"))
        for language in LANGUAGES for driver in language.DRIVERS if driver.only_in in ("", metafunc.module.__name__)
        for server in (driver.ci if metafunc.config.getoption("ci") else driver.servers)
        if metafunc.config.getoption("server") in (None, server) and applies_to(driver, server)])


def pytest_collection_modifyitems(config, items):
    if config.getoption("ci"):
        items[:] = [item for item in items if not item.get_closest_marker("slow")]
    items[:] = sorted((item for item in items if item.get_closest_marker("xdist_group")),
                      key=lambda item: item.get_closest_marker("xdist_group").args)


@pytest.fixture(scope="session")
def bao(bao):
    prepare_vault(bao)
    return bao


@pytest.fixture(scope="session")
def postgresql(postgresql):
    prepare_postgresql(postgresql)
    return postgresql


@functools.cache
def build(language):
    """Build a language's drivers once for all workers of a run. Return the exception if that fails."""
    run_id = os.environ.get("PYTEST_XDIST_TESTRUNUID", "")
    with (TOP / "build" / f"pools-{language.__name__}.lock").open("a+") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        lock.seek(0)
        if not run_id or lock.read() != run_id:
            try:
                language.build()
            except Exception as error:
                return error
            lock.truncate(0)
            lock.write(run_id)
    return None


@pytest.fixture(scope="session")
def running():
    """A list with the one driver that is running, if any."""
    programs = []
    yield programs
    assert [program.stop() for program in programs] in ([], [0])


@pytest.fixture
def program(scratch, running, language, driver):
    if error := build(language):
        raise error
    if running and running[0].process.poll() is not None:
        running.pop().stop()  # The test in which it died has failed.
    if running and running[0].driver is not driver:
        assert running.pop().stop() == 0, "the previous driver did not exit cleanly"
    if not running:
        running.append(Program(driver, Path(scratch.root, f"{driver.name}.log")))
    return running[0]


@pytest.fixture
def scenario(request, scratch, bao, program, language, server):
    scenario = getattr(language, "Scenario", Scenario)(scratch, bao, request.getfixturevalue(server), program)
    yield scenario
    try:
        scenario.close_pools()
    finally:
        scenario.stop()
        log = scenario.driver_log()
        print(f"--- the driver's log\n{log[-6000:]}\n--- the agent's log\n{scenario.agent.read('log')[-4000:]}")
    # Each mount keeps an idle connection, and a hundred of them would fill the server.
    scenario.vault.call("DELETE", f"{scenario.mount}/config/db")
    assert not PASSWORD.search(log)
    assert not CRASH.search(log)


@pytest.fixture
def time_limit(request):
    """Report a measured time. With --time-limits, fail if it is above its limit."""
    def check(what, seconds, limit):
        print(f"{what}: {seconds:.2f} s")
        assert seconds <= limit or not request.config.getoption("time_limits"), f"{what} took {seconds:.2f} s; the limit is {limit} s"
    return check
