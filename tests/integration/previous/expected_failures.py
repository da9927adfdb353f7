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


CLOSED, MISSING_KEY, SERVICE = "closed to other users", "its file is no longer updated", "restarts only [a service]"
CLOSED_CASES = [
    "contract-one-missing-key", "db-and-kv", "db-json", "db-lease-fields", "db-two-templates", "db-yaml", "env-1", "env-3-quoted",
    "env-default-by-or", "env-paths-nested", "env-paths-same-twice", "env-printf-path", "env-range-all", "env-short-path",
    "fail-one-of-two", "file-delimiters", "fn-explode-map", "fn-parse-json-secret", "fn-yaml-numbers-kv1", "fn-yaml-numbers",
    "json-whole", "kv-deleted-older", "kv-metadata", "kv-write-then-read", "list-index", "list-kv1", "list-then-read",
    "pki-serial-expiry", "pki-tojson", "pkicert-write-to-file", "secret-request-id", "toml-whole", "url-user-password",
    "val-booleans", "val-map-order", "val-number-compare-text", "val-numbers", "val-quotes", "value-control-characters",
    "value-crlf", "write-kv1-nothing", "write-transit-hash", "yaml-whole",
]
CLOSED_ACLS = [
    "test_file_system_without_acls_keeps_modes_and_gives_no_warning[unprivileged]",
    "test_file_that_is_given_away_admits_nobody_new[cap_chown]", "test_file_that_is_written_in_place_keeps_its_acl[root]",
    "test_file_that_is_written_in_place_keeps_its_acl[unprivileged]",
    "test_group_that_cannot_be_kept_passes_on_only_its_own_access[unprivileged]",
    "test_restored_template_admits_nobody_new[root-deleted]",
    "test_restored_template_admits_nobody_new[root-replaced, with in_place]",
    "test_restored_template_admits_nobody_new[root-replaced]", "test_restored_template_admits_nobody_new[unprivileged-deleted]",
    "test_restored_template_admits_nobody_new[unprivileged-replaced, with in_place]",
    "test_restored_template_admits_nobody_new[unprivileged-replaced]", "test_template_and_its_backup_admit_nobody_new[root]",
    "test_template_and_its_backup_admit_nobody_new[unprivileged]",
]
MISSING_KEY_CASES = ["kv-version", "lang-keys-with-dashes", "lang-paren-fields", "val-missing"]
DENY_RULE = 'proxy "p" {\\n allow { user = "@UID" }\\n path "kv/a" { capabilities = ["deny"] }\\n}\\n'
WRONG_VALUE, ONE_TEXT = "names each wrong or repeated value", "print the same text to a pipe as to a terminal"
WRONG_VALUES = ['method "approle" {-method "approle" {\\n min_backoff = ""', "vault {-vault {\\n retry { num_retries = -5 }"]
WRONG_LOG_SETTINGS = ['log_format = "text"-log_format', 'log_level = "off"-log_level']
HIDING_COMMENTS = ['# one\\r# two\\r  on_hup = "wrong"\\r', '# one\\rpid_file = "@/pid"\\n']

EXPECTED: dict[str, Failure] = {
    **{f"test_templates.py::test_template_case[{name}]": Failure("mode 0640, not 0644", CLOSED) for name in CLOSED_CASES},
    **{f"test_templates.py::test_template_case[{name}]": Failure("exit code 1, not 0", MISSING_KEY) for name in MISSING_KEY_CASES},
    "test_templates.py::test_template_case[file-mode-equal-content]": Failure("mode 0600, not 0640", "take access away at once"),
    **{f"test_file_acls.py::{name}": Failure("{PosixPath(", CLOSED) for name in CLOSED_ACLS},
    "test_manual.py::test_readme_previews_a_switch_on_an_existing_vault": Failure("-check=live", CLOSED),
    "test_missing_keys.py::test_typo_is_named_until_the_template_is_corrected": Failure("for the output null", MISSING_KEY),
    "test_template_input.py::test_the_examples_of_the_manual_render_as_shown": Failure("is null or absent", MISSING_KEY),
    "test_vault_engines.py::test_kv_metadata_reaches_a_template_without_a_new_version": Failure("for '1 ' in out", MISSING_KEY),
    "test_exec.py::test_exec_shows_its_secrets_to_the_program_alone": Failure("for 2 lines with 'started'", SERVICE),
    "test_wait.py::test_rotation_is_unfinished_until_the_program_has_restarted": Failure("AssertionError", SERVICE),
    "test_exec.py::test_inherited_token_and_replaced_variable_are_noted_only_on_a_terminal":
        Failure("VAULT_TOKEN", "no longer inherits `VAULT_TOKEN`"),
    "test_http_clients.py::test_notesd_serves_any_host_unless_allowed_host_is_given":
        Failure("421 == 200", "notesd without `--allowed-host` serves only"),
    "test_parameters.py::test_kv_version_2_gets_its_data_once_and_numbers_as_numbers":
        Failure("for the agent to be ready", "no longer write to KV"),
    f"test_proxy_config.py::test_bad_proxy_block_is_refused[{DENY_RULE}-only add permissions]":
        Failure("a rule with fewer capabilities", "restricts a wider one"),
    "test_released_state.py::test_every_state_file_has_a_format_version": Failure("origin.json", "`origin.json`"),
    **{f"test_compat_mode.py::test_value_that_only_vault_agent_understands_is_otherwise_ignored[{name}]":
       Failure("Invalid: 1 error", WRONG_VALUE) for name in WRONG_VALUES},
    **{f"test_process_life.py::test_log_settings_that_0_1_0_accepted_do_not_stop_the_start[{name}]":
       Failure("assert 1 == 0", WRONG_VALUE) for name in WRONG_LOG_SETTINGS},
    **{f"test_flags.py::test_command_lines_of_earlier_releases_mean_the_same[{name}]":
       Failure("unknown option ---", "an option with three dashes") for name in ("words2", "words6")},
    **{f"test_flags.py::test_comment_may_contain_a_bare_carriage_return[{name}-True]":
       Failure("a CR-only line end", "a carriage return that hides text in a comment") for name in HIDING_COMMENTS},
    "test_flags.py::test_ca_path_may_be_searchable_but_not_listable": Failure("cannot be listed", "a `ca_path` that cannot be listed"),
    "test_flags.py::test_log_rotation_keys_apply_only_in_compatibility_mode":
        Failure("not [PosixPath(", "`log_rotate_max_files` apply in both modes"),
    "test_compat_mode.py::test_log_in_a_directory_is_named_after_the_program_unless_agent_log_exists":
        Failure("' starts' in ''", "the log in a directory is always `vault.log` or `bao.log`"),
    "test_vault_connection.py::test_check_parses_certificates": Failure("is not UTF-8 text", "a file that is not UTF-8"),
    "test_engine_clients.py::test_status_is_a_table_for_people": Failure("['SECRET', ", ONE_TEXT),
    "test_status.py::test_terminal_and_pipe_have_their_own_layouts": Failure("leasekeeperd", ONE_TEXT),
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
    if not expected or call.when == "teardown":
        return
    if report.failed:
        if call.excinfo and expected.error in call.excinfo.exconly():
            report.outcome, report.wasxfail = "skipped", expected.reason
    elif report.skipped or call.when == "call":
        report.outcome, report.longrepr = "failed", "This test no longer fails; remove it from expected_failures.py."


def pytest_terminal_summary(terminalreporter):
    crashes = {name_of(report): report.longrepr.reprcrash for report in terminalreporter.stats.get("failed", [])
               if hasattr(report.longrepr, "reprcrash")}
    if crashes:
        terminalreporter.section("entries for expected_failures.py, if these failures are corrections")
    for name, crash in sorted(crashes.items()):
        terminalreporter.line(f"    {json.dumps(name)}:\n        Failure({json.dumps(crash.message.splitlines()[0][:80])}, REASON),")
