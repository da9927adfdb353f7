"""A pytest plugin with the tests of the previous release that must fail on this checkout. quick.py loads it.

An entry is either a correction that docs/CHANGELOG.md lists, or a test of the release's own tree. Any other failure means that
a working setup has broken. Empty the list when releases.py gets a new release.
"""

import dataclasses

import pytest


@dataclasses.dataclass(frozen=True)
class Failure:
    error: str  # text in the error message, so that the entry cannot hide another failure of the same test
    reason: str


SERIAL_LOGINS = "The libraries log in to a static MySQL account one at a time, because two busy pools could lock it in a rotation."

EXPECTED: dict[str, Failure] = {
    "test_python_rules.py::test_hung_login_delays_only_unproven_passwords_and_only_for_a_second[options0-1-0]":
        Failure("assert 1.0 == 0", SERIAL_LOGINS),
    "test_python_rules.py::test_proven_logins_are_limited_only_where_accounts_lock[False-3-0]":
        Failure("assert 2.0 == 0", SERIAL_LOGINS),
    "test_python_rules.py::test_proven_logins_are_limited_only_where_accounts_lock[False-4-1]":
        Failure("assert 3.0 == 1", SERIAL_LOGINS),
}


def name_of(item):
    return f"{item.path.name}::{item.name}"


@pytest.hookimpl(hookwrapper=True)
def pytest_collection_modifyitems(items):
    """An entry without a quick test is stale. The check precedes the selection by -k."""
    collected = list(items)
    yield
    if stale := set(EXPECTED) - {name_of(item) for item in collected if item.get_closest_marker("quick")}:
        raise pytest.UsageError(f"expected_failures.py lists {min(stale)}, which is not a quick test of the previous release")


@pytest.hookimpl(hookwrapper=True, tryfirst=True)  # The release's fixtures must see the real outcome first.
def pytest_runtest_makereport(item, call):
    report = (yield).get_result()
    expected = EXPECTED.get(name_of(item))
    if not expected or call.when == "teardown":
        return
    if report.failed:
        if call.excinfo and expected.error in call.excinfo.exconly():
            report.outcome, report.wasxfail = "skipped", expected.reason
    elif report.skipped or call.when == "call":
        report.outcome, report.longrepr = "failed", "This test no longer fails; remove it from expected_failures.py."
