"""`make compat` runs each test on our agent and on the reference, which is `bao agent`, or `vault agent` with VAULT=vault.

Most tests only wait, so a fixture plays all selected ones in threads of one process, and each test reads its own result.
"""

import os

import pytest


def pytest_addoption(parser):
    parser.addoption("--quick", action="store_true", help="run only the scenarios that need no database and wait for no expiry")
    parser.addoption("--ours", action="store_true", help="do not run the reference agent")
    parser.addoption("--previous", action="store_true", help="only compare the scenarios with the previous release, which it builds")
    parser.addoption("--jobs", type=int, default=min(24 * len(os.sched_getaffinity(0)), 96), help="scenarios that run at once")


def pytest_collection_modifyitems(config, items):
    items[:] = [item for item in items if (item.originalname == "test_previous_release") == config.getoption("previous")]
    if config.getoption("quick"):
        items[:] = [item for item in items if item.get_closest_marker("quick")]
    if config.getoption("ours"):
        items[:] = [item for item in items if "agent" not in item.fixturenames or item.callspec.params["agent"] == "ours"]


@pytest.fixture(scope="session")
def selected(request):
    """selected(test) returns the (name, agent) pairs with which a test function will run."""
    return lambda test: [(item.callspec.params["name"], item.callspec.params["agent"])
                         for item in request.session.items if item.function is test]


@pytest.fixture
def closing_agents():
    """Replaces the shared fixture, which would stop the agents of other tests. Each thread closes its own agent."""
