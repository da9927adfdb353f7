"""The faults that must be survived, by number, and the table of their results.

A test is marked with the faults that it shows: @pytest.mark.fault(17), @pytest.mark.fault(30, 33). One that leaves a daemon
without what it needs says so, and recovery is not waited for: @pytest.mark.fault(12, recovers=False).
"""

import collections

import pytest

FAULTS = {
    1: "Vault is down at start",
    2: "Vault is sealed",
    3: "Vault hangs, or is killed",
    4: "Vault comes back without its data",
    5: "the token is revoked",
    6: "the token may no longer renew itself",
    7: "one lease is revoked",
    8: "a thousand leases are revoked at once",
    9: "max_ttl is reached",
    10: "leases of two seconds",
    11: "lease durations that are no durations",
    12: "batch tokens, tokens of one use, a wrapping token used twice",
    13: "a secret-id that ended, or whose file cannot be read",
    14: "429, standby, redirects",
    15: "malformed, ambiguous and endless answers",
    16: "an answer that stalls or dribbles",
    17: "connections reset, half-open, closed amid TLS",
    18: "DNS fails, hangs, or leads elsewhere",
    19: "a certificate of Vault that is not to be trusted",
    20: "Vault's CA is replaced",
    21: "the client certificate is replaced",
    22: "certificates that do not hold together",
    23: "health is good and every audited call fails",
    24: "the wall clock is set",
    25: "the machine sleeps for two hours",
    26: "the agent is killed under load",
    27: "SIGTERM, SIGHUP twice, a bad configuration",
    28: "a storm of interrupted calls",
    29: "no descriptors left",
    30: "memory, writes and random numbers fail",
    31: "a limit on memory",
    32: "memory cannot be locked",
    33: "tmpfs is full, read-only or gone",
    34: "a reader during ten thousand rotations",
    35: "cores, and who may trace",
    36: "the live password in arguments, environment and logs",
    37: "no getrandom, no /proc",
    38: "a peer of another user, group or unit",
    39: "a process id is used again",
    40: "the peer is gone, its child holds the connection",
    41: "a thousand idle clients, a deaf one, a slow one",
    42: "garbage on the socket",
    43: "the socket's path is somebody else's",
    44: "names that are none of the caller's business",
    45: "the app's database user is dropped",
    46: "a thousand rotations under load",
    47: "the database hangs",
    48: "the database is killed",
    49: "the connection ends between commit and answer",
    50: "the database refuses: full, busy, read-only",
    51: "sessions time out, tables are altered",
    52: "texts of all kinds",
    53: "slow clients by the thousand",
    54: "clients that reset at every step",
    55: "TLS that is none, or of another kind",
    56: "certificates are replaced under load",
    57: "the agent is gone, or hangs",
    58: "a credential that the database rejects",
    59: "metrics under strange requests",
    60: "a day of everything in ten minutes",
}


def numbers_of(item):
    """Return: the faults that a test is marked with."""
    return sorted({n for mark in item.iter_markers("fault") for n in mark.args})


def asked(item):
    """Return: what oracle.check() is to look at: (does the test show a fault, is everything to be well again after it)."""
    marks = list(item.iter_markers("fault"))
    return bool(marks), bool(marks) and all(mark.kwargs.get("recovers", True) for mark in marks)


# Pytest: the option, the selection, the table

def pytest_addoption(parser):
    parser.addoption("--faults", metavar="N,...", help="run only the tests of these faults, or of `all`, and print a table of them")
    parser.addoption("--fault-table", action="store_true", help="print the table of all faults, and fail if one has no test")


def pytest_configure(config):
    wanted = "all" if config.getoption("--fault-table") else config.getoption("--faults")
    config.wanted_faults = set(FAULTS) if wanted == "all" else {int(n) for n in (wanted or "").replace(",", " ").split()}
    if config.wanted_faults - set(FAULTS):
        raise pytest.UsageError(f"faults are numbered from 1 to {max(FAULTS)}")


def pytest_collection_modifyitems(config, items):
    left = []
    for item in items:
        numbers = numbers_of(item)
        assert set(numbers) <= set(FAULTS), f"{item.nodeid}: faults {numbers}"
        item.user_properties.append(("faults", numbers))
        if config.getoption("--faults") and not config.wanted_faults & set(numbers):
            left.append(item)
    if left:
        config.hook.pytest_deselected(items=left)
        items[:] = [item for item in items if item not in left]


class Row:
    """What is known of one fault."""

    def __init__(self):
        self.seconds, self.tests, self.failed, self.passed = 0.0, [], [], 0

    def add(self, report):
        name = report.nodeid.rpartition("::")[2].partition("@")[0]  # the group that xdist adds
        if name.partition("[")[0] not in self.tests:
            self.tests.append(name.partition("[")[0])
        self.seconds += report.duration
        if report.failed and name not in self.failed:
            self.failed.append(name)
        self.passed += report.when == "call" and report.passed

    @property
    def result(self):
        if not self.tests:
            return "NO TEST"
        return "FAILED" if self.failed else "passed" if self.passed else "skipped"


def rows(config):
    """Return: {number: Row} of the faults that were asked for, from the reports of all workers."""
    found = collections.defaultdict(Row)
    for reports in config.pluginmanager.get_plugin("terminalreporter").stats.values():
        for report in (r for r in reports if isinstance(r, pytest.TestReport)):  # deselected items stand there too
            for number in dict(report.user_properties).get("faults", ()):
                found[number].add(report)
    return {number: found[number] for number in sorted(config.wanted_faults)}


def pytest_sessionfinish(session):
    config = session.config
    if config.wanted_faults and not hasattr(config, "workerinput"):
        if any(row.result == "NO TEST" for row in rows(config).values()):
            session.exitstatus = pytest.ExitCode.TESTS_FAILED


def pytest_terminal_summary(terminalreporter, config):
    if not config.wanted_faults or config.option.collectonly:
        return
    terminalreporter.section("faults")
    for number, row in sorted(rows(config).items(), key=lambda r: r[1].result in ("passed", "skipped")):
        tests = ", ".join(row.failed or row.tests)
        terminalreporter.write_line(f"{number:2} {row.result:7} {row.seconds:6.1f} s  {FAULTS[number]}: {tests}")
