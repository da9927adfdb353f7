"""A pytest plugin that decides where each integration test runs: in which tier, on which servers, and in which worker."""

import fcntl
import os
import zlib

import pytest

from oracle import NOT_SANITIZED

# The other suites order and group their own tests.
DIRECTORIES = ("integration/", "clients/python/")
TIERS = ("quick", "ci", "nightly")
SHARES = ("sanitizer", "vault", "openbao")

# Files whose tests, except the slow ones, get a marker. For `quick`, derived_markers() has further exceptions.
MARKED_FILES = {
    "quick": ("test_agent", "test_app", "test_aws_login", "test_check", "test_command_lines", "test_compat_mode", "test_compat_server",
              "test_completion", "test_consumer_reports", "test_contract_metrics", "test_flags", "test_harness", "test_http_clients",
              "test_http_strict", "test_made_is_owned", "test_operators", "test_outputs", "test_process_life",
              "test_program_environment", "test_provisioning", "test_released_state", "test_static_role", "test_templates",
              "test_suites", "test_unrevoked_leases", "test_vault_connection", "test_vault_engines"),
    "vault": ("test_logins", "test_engine_tokens", "test_rotation", "test_fault_leases", "test_made_is_owned", "test_static_role",
              "test_templates", "test_policy", "test_provisioning", "test_engine_restart", "test_engine_outage"),
    "mysql": ("test_app", "test_database", "test_fault_app_database", "test_fault_app_rotation", "test_provisioning"),
}


def pytest_addoption(parser):
    parser.addoption("--tier", choices=TIERS, default=TIERS[-1], help="run the tests of this tier and of the earlier ones")
    parser.addoption("--share", choices=SHARES, help="run the tests that .ci/run runs with this setup after make test")


def pytest_configure(config):
    config.option.loadscopereorder = False  # newer releases of xdist would begin with the groups of most tests


def skips_because(item, *reasons):
    return any(reason in marker.kwargs.get("reason", "") for marker in item.iter_markers("skipif") for reason in reasons)


def needs_openbao(item):
    """Return whether the test is skipped on HashiCorp Vault, which has namespaces only in its Enterprise edition."""
    return skips_because(item, "Enterprise", "only OpenBao")


def needs_idle_machine(item):
    return any(marker.kwargs.get("alone") for marker in item.iter_markers("slow"))


def tier_of(item):
    if item.get_closest_marker("slow"):
        return "nightly"
    return "quick" if item.get_closest_marker("quick") else "ci"


def share_of(item):
    """CI runs each test once. Return the setup for a test that make test leaves to it, and None for any other test."""
    if tier_of(item) != "ci":
        return None
    if item.get_closest_marker("fault") and not skips_because(item, NOT_SANITIZED):
        return "sanitizer"
    return "vault" if item.get_closest_marker("vault") and not needs_openbao(item) else "openbao"


def is_selected(item, option):
    return share_of(item) == option.share if option.share else TIERS.index(tier_of(item)) <= TIERS.index(option.tier)


def group_of(item):
    """Return the name of the tests that must run in the same worker as this one, one after the other, or None."""
    marker = item.get_closest_marker("xdist_group")
    if marker:
        return marker.args[0]
    fixtures = item._fixtureinfo.name2fixturedefs.values()
    return item.path.stem if any(definitions[-1].scope == "module" for definitions in fixtures) else None


def position(item):
    """Start what is long first. Mix the rest, the same way in every run, so that tests that compute run beside tests that wait."""
    mixed = zlib.crc32((group_of(item) or item.nodeid).encode())
    return needs_idle_machine(item), tier_of(item) != "nightly", not group_of(item), mixed


def derived_markers(item):
    marked = {marker.name for marker in item.iter_markers()}
    if "xdist_group" not in marked and group_of(item):
        yield pytest.mark.xdist_group(group_of(item))
    # make test prefers Vault, and installs no PostgreSQL.
    is_left_to_ci = marked & {"fault", "ci"} or needs_openbao(item) or "postgresql" in item.fixturenames
    for name, files in MARKED_FILES.items():
        if item.path.stem in files and "slow" not in marked and not (name == "quick" and is_left_to_ci):
            yield name
    if "root" in marked and os.geteuid() != 0:
        yield pytest.mark.skip(reason="needs root: without it all runs under one user id and there is no boundary")


@pytest.hookimpl(tryfirst=True)  # xdist reads the groups, and -m the markers, in later hooks
def pytest_collection_modifyitems(config, items):
    if not all(item.nodeid.startswith(DIRECTORIES) for item in items):
        return
    for item in items:
        for marker in derived_markers(item):
            item.add_marker(marker)
    config.hook.pytest_deselected(items=[item for item in items if not is_selected(item, config.option)])
    items[:] = [item for item in items if is_selected(item, config.option)]
    if hasattr(config, "workerinput"):
        items.sort(key=position)


@pytest.hookimpl(hookwrapper=True, tryfirst=True)  # The wait must not count towards the test's time limit.
def pytest_runtest_protocol(item):
    """Hold a lock during each test, so that one that needs an idle machine waits for the other workers."""
    with open(__file__, "rb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX if needs_idle_machine(item) else fcntl.LOCK_SH)
        yield
        fcntl.flock(lock, fcntl.LOCK_UN)  # A forked child may still have the descriptor.
