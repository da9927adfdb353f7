"""Fixtures that all clusters share."""

import os

import pytest

from galera import TOP
from servers import Scratch

LOG_DIR = os.path.join(TOP, "build", "test-logs")


def pytest_configure(config):
    config.addinivalue_line("markers", "vault: is meant for HashiCorp Vault too (VAULT=vault)")
    config.addinivalue_line("markers", "mysql: is meant for Oracle MySQL too (DB=mysql)")


@pytest.fixture(scope="session")
def scratch():
    scratch = Scratch("leasekeeper-cluster")
    yield scratch
    scratch.remove()


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    outcome = yield
    report = outcome.get_result()
    stand = item.funcargs.get("stand")
    if report.when == "call" and report.failed and stand:
        report.sections.append(("logs of the daemons", stand.keep_logs("cluster-" + item.name)))
