"""Plays each scenario on `leasekeeperd agent` and on the reference agent, and checks that ours is at least as good.

The reference is `bao agent`, or `vault agent` with VAULT=vault. docs/HACKING.md describes the method.
"""

import argparse
import concurrent.futures
import contextlib
import ctypes
import dataclasses
import fnmatch
import os
import shutil
import signal
import subprocess
import sys
import time
import traceback
from collections.abc import Iterator

import scenario_matrix
from scenario_cases import CASES
from scenario_fixture import TOP, Failed, Fixture, Missed, Observation, Servers, Skipped, interrupted

from programs import reference_agent

SCENARIOS = {**scenario_matrix.scenarios(), **CASES}
LOGS = TOP / "build/test-logs/scenarios"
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
    "program_reads_standard_input": Difference(
        "input is forwarded", "Standard input", "The helper process starts every program with an empty input."),
}


@dataclasses.dataclass
class Outcome:
    observed: dict[str, Observation] = dataclasses.field(default_factory=dict)
    error: str = ""
    skipped: str = ""
    starts: int = 0
    seconds: float = 0
    log: str = ""

    def __str__(self) -> str:
        return "; ".join([*(f"{what}: {seen.value}" for what, seen in self.observed.items()), *filter(None, [self.error])])


def play(servers: Servers, name: str, is_ours: bool) -> Outcome:
    outcome, began = Outcome(), time.monotonic()
    f = Fixture(servers, f"{'ours' if is_ours else 'reference'}{list(SCENARIOS).index(name)}", is_ours)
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
    outcome.observed, outcome.starts, outcome.seconds = f.observed, len(f.agent.earlier_processes) + 1, time.monotonic() - began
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


def faults(name: str, ours: Outcome, theirs: Outcome | None) -> Iterator[str]:
    if ours.error or not ours.observed:
        yield "ours did not complete the scenario"
    for what, seen in ours.observed.items():
        if not seen.is_expected():
            yield f"{what}: expected {'at most ' if seen.is_count else ''}{seen.expected}"
    if not theirs:
        return
    if theirs.error:
        yield "the reference did not complete the scenario"
    found, listed = list(worse(ours, theirs)), DIFFERENCES[name].observation if name in DIFFERENCES else None
    yield from (f"{what}: worse than the reference" for what in found if what != listed)
    if listed and listed not in found:
        yield f"{listed}: no longer differs; remove it from DIFFERENCES and docs/MIGRATING.md"


def table_faults() -> Iterator[str]:
    rows = [line for line in (TOP / "docs/MIGRATING.md").read_text(encoding="utf-8").splitlines() if line.startswith("|")]
    for name, difference in DIFFERENCES.items():
        if name not in SCENARIOS:
            yield f"DIFFERENCES names {name}, which is not a scenario"
        if not any(difference.row in row for row in rows):
            yield f"{name}: docs/MIGRATING.md has no table row with {difference.row!r}"
    yield from (f"QUICK names {pattern}, which matches no scenario" for pattern in QUICK if not fnmatch.filter(SCENARIOS, pattern))


def report(name: str, ours: Outcome, theirs: Outcome | None) -> str:
    """Print the verdict on a scenario. Return "passed", "failed" or "skipped"."""
    if ours.skipped:
        print(f"  skip  {name}: {ours.skipped}", flush=True)
        return "skipped"
    found = list(faults(name, ours, theirs))
    if found or not theirs:
        note = ""
    elif name in DIFFERENCES:
        note = f": differs. {DIFFERENCES[name].reason}"
    else:
        note = "".join(f"; better in {what!r}" for what in worse(theirs, ours))
    lines = [f"  {'FAIL' if found else 'ok':4}  {name} ({max(ours.seconds, theirs.seconds if theirs else 0):.0f} s){note}", *found]
    for agent, outcome in (("leasekeeperd", ours), (reference_agent(), theirs)):
        if outcome and found:
            lines.append(f"{agent}: {outcome}")
            (LOGS / f"{name}.{agent.split()[0]}.log").write_text(outcome.log)
    print("\n          ".join(lines), flush=True)
    return "failed" if found else "passed"


def enter_mount_namespace() -> bool:
    """Keep the scenarios' mounts private to this process. This works only before the first thread starts."""
    return ctypes.CDLL(None).unshare(CLONE_NEWNS) == 0 and subprocess.call(["mount", "--make-rprivate", "/"]) == 0


def play_all(names: list[str], with_reference: bool, jobs: int) -> list[str]:
    servers = Servers(can_mount=enter_mount_namespace())
    pool = concurrent.futures.ThreadPoolExecutor(jobs)
    try:
        servers.start()
        runs = {name: [pool.submit(play, servers, name, is_ours) for is_ours in (True, False)[:1 + with_reference]] for name in names}
        verdicts = [report(name, pair[0].result(), pair[1].result() if with_reference else None) for name, pair in runs.items()]
        if with_reference:
            print(f"{reference_agent()} was started {sum(pair[1].result().starts for pair in runs.values())} times")
        return verdicts
    finally:
        interrupted.set()
        pool.shutdown(cancel_futures=True)
        servers.stop()


def main() -> int:
    parser = argparse.ArgumentParser(prog="tests/integration/compat/run.sh", description=__doc__)
    parser.add_argument("--scenarios", action="store_true", help="run the scenarios without the corpus, as every option does")
    parser.add_argument("--quick", action="store_true", help="run the quick scenarios")
    parser.add_argument("--ours", action="store_true", help="do not run the reference; check only the expected outcomes")
    parser.add_argument("--list", action="store_true", help="print the names of the scenarios")
    parser.add_argument("--jobs", type=int, default=min(24 * len(os.sched_getaffinity(0)), 96), help="agents that run at once")
    parser.add_argument("patterns", nargs="*", metavar="NAME", help="a scenario's name, with * and ?")
    options = parser.parse_args()
    patterns = [*options.patterns, *(QUICK if options.quick else ())] or ["*"]
    for pattern in options.patterns:
        if not fnmatch.filter(SCENARIOS, pattern):
            parser.error(f"{pattern} matches no scenario; --list prints the names")
    names = [name for name in SCENARIOS if any(fnmatch.fnmatch(name, pattern) for pattern in patterns)]
    if options.list:
        print(*names, sep="\n")
        return 0

    signal.signal(signal.SIGTERM, signal.default_int_handler)
    shutil.rmtree(LOGS, ignore_errors=True)
    LOGS.mkdir(parents=True)
    verdicts = play_all(names, not options.ours, options.jobs)
    if "failed" in verdicts:
        print(f"The logs of failed scenarios are in {LOGS.relative_to(TOP)}.")
    if not options.patterns:
        found = list(table_faults())
        print(f"  {'FAIL' if found else 'ok':4}  each deliberate difference is documented", *found, sep="\n          ")
        verdicts.append("failed" if found else "passed")
    skipped = f", {verdicts.count('skipped')} skipped" if "skipped" in verdicts else ""
    print(f"{verdicts.count('passed')} passed, {verdicts.count('failed')} failed{skipped}")
    return 1 if "failed" in verdicts else 0


if __name__ == "__main__":
    sys.exit(main())
