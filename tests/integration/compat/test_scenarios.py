"""Plays each scenario on `leasekeeperd agent` and on the reference agent, and checks that ours is at least as good.

The reference is `bao agent`, or `vault agent` with VAULT=vault. With --previous, the previous release takes its place.
docs/develop/HACKING.md describes the method.
"""

import concurrent.futures
import contextlib
import ctypes
import dataclasses
import fnmatch
import signal
import subprocess
import time
import traceback
from collections.abc import Iterator
from pathlib import Path

import pytest
import releases
import scenario_cluster  # noqa: F401 (adds to CASES)
import scenario_matrix
import scenario_proxy_load  # noqa: F401 (adds to CASES)
import scenario_proxy_outage  # noqa: F401 (adds to CASES)
import scenario_repairs  # noqa: F401 (adds to CASES)
import scenario_settings  # noqa: F401 (adds to CASES)
import scenario_token  # noqa: F401 (adds to CASES)
from programs import bao_program
from scenario_cases import CASES
from scenario_fixture import TOP, Failed, Fixture, Missed, Observation, Servers, Skipped, interrupted


SCENARIOS = {**scenario_matrix.scenarios(), **CASES}
CLONE_NEWNS = 0x20000

# These need no database, and no lifetime runs out in them, so a stalled machine cannot change their outcome.
QUICK = (
    "idle.secret_id.*", "restart.lease.*", "kill.pkicert.*", "revoked_while_stopped.pkicert.*", "file_deleted.kv.*",
    "state_deleted.kv.*", "state_damaged.lease.*", "outage.kv.*", "one_shot_after_revocation.lease.*", "one_shot_command_fails",
    "one_shot_login_refused_at_first", "one_shot_with_jwt_of_another_job", "one_shot_write_without_response",
    "policy_added_then_restart", "write_to_file_in_place", "write_to_file_mode_corrected", "restored_file_keeps_its_mode",
    "command_moves_its_file_and_fails_once", "program_gets_its_stop_signal", "quit_request_with_bare_line_feeds", "token_sink",
    "proxy_reads_and_writes",
)


@dataclasses.dataclass(frozen=True)
class Difference:
    observation: str
    row: str  # text in a table row of docs/MIGRATING.md
    reason: str


# Where ours is deliberately worse than the reference, or just different.
DIFFERENCES = {
    "token_sink": Difference(
        "the sink has the token", "`sink`, `cache`", "An application must never see the token."),
    "secret_id_refused_once": Difference(
        "logs in within 30 s", "After a refused password or secret ID", "Vault locks a role out after five refused logins."),
    "second_agent_on_one_configuration": Difference(
        "succeeds", "A second agent on the same configuration", "Two agents on one state would revoke each other's leases."),
    "role_changed_then_restart": Difference(
        "follows the role", "A restart after a secret's role has changed", "A restart keeps the leases that applications are using."),
    "pkicert_without_key_in_destination": Difference(
        "issued", "Reuses it only with its key", "Without the key, the agent cannot tell that the certificate is usable."),
    "token_with_limited_uses": Difference(
        "succeeds", "A role with `token_num_uses`", "Such a token could not keep leases renewed."),
    "command_restarts_the_agent": Difference(
        "runs", "A command that a restart of the agent interrupts", "It is repeated once, because it may not have done its work."),
    "program_is_killed": Difference(
        "exit status", "The program is killed by a signal", "The exit status names the signal, as a shell's does."),
    "program_is_missing": Difference(
        "exit status", "It is missing or not executable", "The exit status names the cause, as a shell's does."),
}


@dataclasses.dataclass(frozen=True)
class Correction:
    observations: tuple[str, ...]
    entry: str  # text in docs/CHANGELOG.md, above the section of the previous release


# Where ours differs from the previous release. Empty this when releases.py gets a new release.
CORRECTIONS: dict[str, Correction] = {}


@dataclasses.dataclass
class Outcome:
    observed: dict[str, Observation] = dataclasses.field(default_factory=dict)
    error: str = ""
    skipped: str = ""
    log: str = ""

    def __str__(self) -> str:
        return "; ".join([*(f"{what}: {seen.value}" for what, seen in self.observed.items()), *filter(None, [self.error])])


def play(servers: Servers, name: str, agent: str, program: str) -> Outcome:
    outcome, began = Outcome(), time.monotonic()
    f = Fixture(servers, f"{agent}{list(SCENARIOS).index(name)}", program)
    try:
        with contextlib.closing(f):
            SCENARIOS[name](f)
    except Missed:
        pass
    except Skipped as e:
        outcome.skipped = str(e)
    except Failed as e:
        outcome.error = str(e)
    except Exception:
        outcome.error = traceback.format_exc()
    requests = "".join(f"{e.time - began:6.1f} {e.status:3} {e.method} {e.path}\n" for e in f.relay.exchanges)
    outcome.log = f"{f.read('agent.hcl')}\n{f.read('log')}\n{requests}"
    outcome.observed = f.observed
    return outcome


def worse(ours: Outcome, theirs: Outcome) -> Iterator[str]:
    """Yield the observations in which `ours` falls short of `theirs`. The low counts of an agent that failed are no merit."""
    has_failed = any(seen.value is False and seen.expected is True for seen in theirs.observed.values())
    for what in (what for what in ours.observed if what in theirs.observed):
        mine, other = ours.observed[what], theirs.observed[what].value
        if mine.is_count:
            is_worse = mine.value > other and not has_failed
        else:
            is_worse = mine.value < other if isinstance(other, bool) else mine.value != other
        if is_worse:
            yield what


def changed(ours: Outcome, previous: Outcome) -> Iterator[str]:
    """Yield the observations that differ. A count that fell within its limit is no change, because timing affects counts."""
    for what, mine in ours.observed.items():
        if what in previous.observed:
            other = previous.observed[what]
            if mine.value != other.value and not (mine.is_count and mine.value < other.value and other.is_expected()):
                yield what
    if previous.error:
        yield "completes"


def enter_mount_namespace() -> bool:
    """Keep the scenarios' mounts private. This applies to the calling thread and to the threads that it starts later."""
    return ctypes.CDLL(None).unshare(CLONE_NEWNS) == 0 and subprocess.call(["mount", "--make-rprivate", "/"]) == 0


@pytest.fixture(scope="module")
def programs(pytestconfig):
    """The program of each agent."""
    if pytestconfig.getoption("previous"):
        with releases.installed(releases.debs(releases.PREVIOUS)) as directory:
            yield {"ours": "", "previous": f"{directory}/leasekeeperd"}
    else:
        yield {"ours": "", "reference": bao_program()}


@pytest.fixture(scope="module")
def outcomes(pytestconfig, selected, programs):
    """Start the selected scenarios, and yield the future of each by (name, agent). A comparison needs our outcome too."""
    servers = Servers(can_mount=enter_mount_namespace())
    pool = concurrent.futures.ThreadPoolExecutor(pytestconfig.getoption("jobs"))
    on_sigterm = signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        servers.start()
        pairs = selected(test_scenario) + selected(test_previous_release)
        runs = dict.fromkeys((name, who) for name, agent in pairs for who in ("ours", agent))
        yield {(name, agent): pool.submit(play, servers, name, agent, programs[agent]) for name, agent in runs}
    finally:
        interrupted.set()
        pool.shutdown(cancel_futures=True)
        servers.stop()
        signal.signal(signal.SIGTERM, on_sigterm)


def results(outcomes, name: str, agent: str) -> tuple[Outcome, Outcome]:
    """Wait for our outcome and for that of an agent, and print their logs."""
    played = {who: outcomes[name, who].result() for who in ("ours", agent)}
    if played["ours"].skipped:
        pytest.skip(played["ours"].skipped)
    for who, outcome in played.items():
        print(f"--- {who}: {outcome}\n{outcome.log}")
    return played["ours"], played[agent]


def assert_reached(ours: Outcome) -> None:
    assert not ours.error, ours.error
    assert ours.observed
    assert not {what: seen for what, seen in ours.observed.items() if not seen.is_expected()}


each_scenario = pytest.mark.parametrize("name", [
    pytest.param(name, marks=[pytest.mark.quick for pattern in QUICK if fnmatch.fnmatch(name, pattern)]) for name in SCENARIOS])


@pytest.mark.parametrize("agent", ["ours", "reference"])
@each_scenario
def test_scenario(outcomes, name, agent):
    """Ours must reach the stated outcome. The reference must be better in nothing but the listed difference."""
    ours, theirs = results(outcomes, name, agent)
    if agent == "ours":
        assert_reached(ours)
    else:
        assert not theirs.error, theirs.error
        listed = [DIFFERENCES[name].observation] if name in DIFFERENCES else []
        assert list(worse(ours, theirs)) == listed, "ours must be worse in exactly what DIFFERENCES lists"


@pytest.mark.parametrize("agent", ["previous"])
@each_scenario
def test_previous_release(outcomes, name, agent):
    """Ours must reach the stated outcome, and may differ from the previous release only by a listed correction."""
    ours, previous = results(outcomes, name, agent)
    assert_reached(ours)
    listed = CORRECTIONS[name].observations if name in CORRECTIONS else ()
    assert tuple(changed(ours, previous)) == listed, "ours must differ in exactly what CORRECTIONS lists"


@pytest.mark.quick
def test_corrections_are_in_the_changelog():
    changes = releases.changes_since_previous()
    assert not [name for name, each in CORRECTIONS.items() if name not in SCENARIOS or each.entry not in changes]


@pytest.mark.quick
@pytest.mark.parametrize("name", DIFFERENCES)
def test_difference_is_documented(name):
    lines = Path(TOP, "docs/MIGRATING.md").read_text(encoding="utf-8").splitlines()
    assert name in SCENARIOS
    assert any(line.startswith("|") and DIFFERENCES[name].row in line for line in lines)


@pytest.mark.quick
def test_each_quick_pattern_matches_a_scenario():
    assert not [pattern for pattern in QUICK if not fnmatch.filter(SCENARIOS, pattern)]
