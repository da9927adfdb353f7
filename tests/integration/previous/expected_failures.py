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


AGENT_STATUS = "ends as its program ended"
REAPER = "The program's parent is now a helper"
READERS_ACL = "names that reader in an ACL"
HELD_BACK = [
    "test_agent_that_could_not_write_a_required_file_keeps_running[file]",
    "test_agent_that_could_not_write_a_required_file_keeps_running[template]",
    "test_agent_that_uses_variables_is_restarted",
    "test_agent_that_would_close_a_file_keeps_running",
    "test_agent_whose_check_fails_keeps_running",
    "test_agent_with_a_refused_option_or_variable_keeps_running[---log-level=info-env2-unknown option ---log-level]",
    "test_agent_with_a_refused_option_or_variable_keeps_running[-env0-VAULT_LOG_FORMAT must be]",
    "test_agent_with_a_refused_option_or_variable_keeps_running[-log-format=json-env1-VAULT_LOG_LEVEL must be]",
    "test_check_has_only_the_privileges_of_the_running_agent",
    "test_check_sees_the_variables_of_the_running_agent",
]
EXPECTED: dict[str, Failure] = {
    "test_app.py::test_the_form_needs_its_token_and_its_cookie": Failure("/#note-", "always redirects to the new note"),
    "test_change_reports.py::test_restart_names_only_the_changed_secret":
        Failure("was terminated by the restart signal", "logs once that a program died of the restart signal"),
    "test_child.py::test_the_program_ends_with_the_agent": Failure("assert (3 == 0)", AGENT_STATUS),
    "test_child.py::test_the_program_of_exec_is_started_anew_with_another_login": Failure("ended with [3]", AGENT_STATUS, True),
    "test_closed_files.py::test_owner_that_cannot_be_kept_still_reads_after_later_writes[unprivileged]":
        Failure("other users lose access", READERS_ACL),
    "test_closed_files.py::test_unchanged_file_is_closed_with_its_backup_and_runs_its_command_once":
        Failure("assert 1 == 3", "`-check=live` exits with 1 instead of 3"),
    "test_completion.py::test_help_has_the_synopses_of_the_manual_and_fits_80_columns":
        Failure("-entrypoint", "`leasekeeper exec -entrypoint`"),
    "test_exec.py::test_a_signalled_program_reads_its_login_again":
        Failure("assert -15 == (128 +", "dies of the signal that killed its program"),
    "test_exec.py::test_exec_shows_its_secrets_to_the_program_alone": Failure(" in b''", REAPER),
    "test_exec.py::test_formatted_url_reaches_only_the_program": Failure("assert [] == [b'URL=", REAPER),
    "test_exec_jobs.py::test_secret_without_a_lease_stops_the_job_and_alarms":
        Failure("TimeoutExpired", "A changed KV value no longer stops such a program"),
    "test_file_acls.py::test_group_that_cannot_be_kept_passes_on_no_access[unprivileged]": Failure("{PosixPath(", READERS_ACL),
    **{f"test_installer_restart.py::{name}": Failure("non-zero exit status 1", "An installer fails if it holds")
       for name in HELD_BACK},
    "test_process_life.py::test_stray_signals_end_neither_the_agent_nor_its_runner": Failure("assert -15 == 0", AGENT_STATUS),
    "test_proxy.py::test_readers_share_a_lease_until_the_last_one_revokes_it":
        Failure("403 == 204", "refuses the revocation of a valid lease"),
    "test_proxy_policy.py::test_narrower_rule_restricts_until_it_gets_the_capability":
        Failure("[403, 403, 403, 403, 204, 204]", "now restricts a wider one"),
    "test_state_none.py::test_state_dir_none_leaves_no_credential_in_a_file": Failure("ended with -15", AGENT_STATUS, True),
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
