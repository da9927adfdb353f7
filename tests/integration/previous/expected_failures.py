"""A pytest plugin with the tests of the previous release that must fail on this checkout. quick.py loads it.

Each entry is a deliberate correction, and quotes docs/CHANGELOG.md as its reason. Any other failure means that a working setup
has broken. Empty both lists when releases.py gets a new release.
"""

import dataclasses
import json
import re

import pytest


@dataclasses.dataclass(frozen=True)
class Failure:
    error: str  # text in the error message, so that the entry cannot hide another failure of the same test
    reason: str  # text in docs/CHANGELOG.md, above the section of the previous release
    is_in_teardown: bool = False


EXPECTED: dict[str, Failure] = {
    "test_change_reports.py::test_restart_names_only_the_changed_secret":
        Failure("was terminated by the restart signal", "logs once that a program died of the restart signal"),
    "test_closed_files.py::test_strict_health_fails_until_a_closed_file_is_read_or_has_perms":
        Failure("assert (0 == 1)", "no longer waits for a closed file to be read"),
    "test_completion.py::test_help_has_the_synopses_of_the_manual_and_fits_80_columns":
        Failure("-file NAME=TEXT", "`leasekeeper exec -file`"),
    "test_demo.py::test_the_commands_against_a_running_demo_and_ctrl_c":
        Failure("grace is longer than", "is no longer cut to a fifth of the TTL"),
    "test_file_acls.py::test_file_that_is_given_away_admits_nobody_new[cap_chown]":
        Failure("{PosixPath(", "on a container's volume too"),
    "test_signal_hooks.py::test_server_gets_its_signal_after_a_step_of_the_clock[no handler-TERM--15]":
        Failure("TimeoutExpired", "newer than its PID file"),
}
# Tests that must not run at all, such as one whose command line would now contact any agent on the host.
NOT_RUN: set[str] = set()


def name_of(test):
    """Return FILE::TEST for an item or a report, without the directory and the group that xdist appends."""
    path, _, name = test.nodeid.partition("::")
    return f"{path.rpartition('/')[2]}::{re.sub(r'@[^][]*$', '', name)}"


@pytest.hookimpl(hookwrapper=True)
def pytest_collection_modifyitems(items):
    """An entry without a quick test is stale. The check precedes the selection by -k."""
    collected = list(items)
    yield
    items[:] = [item for item in items if name_of(item) not in NOT_RUN]
    if stale := (set(EXPECTED) | NOT_RUN) - {name_of(item) for item in collected if item.get_closest_marker("quick")}:
        raise pytest.UsageError(f"expected_failures.py lists {min(stale)}, which is not a quick test of the previous release")


@pytest.hookimpl(hookwrapper=True, tryfirst=True)  # The release's fixtures must see the real outcome first.
def pytest_runtest_makereport(item, call):
    report = (yield).get_result()
    expected = EXPECTED.get(name_of(item))
    if not expected or expected.is_in_teardown != (call.when == "teardown"):
        return
    if report.failed:
        if call.excinfo and expected.error in call.excinfo.exconly():
            report.outcome, report.wasxfail = "skipped", expected.reason
    elif report.skipped or call.when != "setup":
        report.outcome, report.longrepr = "failed", "This test no longer fails; remove it from expected_failures.py."


def pytest_terminal_summary(terminalreporter):
    crashes = {name_of(report): report.longrepr.reprcrash for report in terminalreporter.stats.get("failed", [])
               if hasattr(report.longrepr, "reprcrash")}
    if crashes:
        terminalreporter.section("entries for expected_failures.py, if these failures are corrections")
    for name, crash in sorted(crashes.items()):
        terminalreporter.line(f"    {json.dumps(name)}:\n        Failure({json.dumps(crash.message.splitlines()[0][:80])}, REASON),")
