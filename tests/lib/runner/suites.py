"""Schedules test suites, gives each a time limit and a log, and adds up their results. catalog.py lists them."""

import contextlib
import fnmatch
import os
import re
import signal
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path

COUNTS = re.compile(r"^(\d+) passed, (\d+) failed(?:, (\d+) skipped)?$", re.M)
SKIP = re.compile(r"^  skip  (.*)", re.M)
FAILURE = re.compile(r"^(?:FAILED |ERROR |E   |\s*FAIL |make.*\*\*\* |\S+ (?:fatal )?error: ).*", re.M)
GRACE_SECONDS = 30  # for a suite to stop its servers


@dataclass(frozen=True)
class Suite:
    """A shell command. It prints "N passed, N failed[, N skipped]" for each of its parts, and "  skip  NAME" for each skip."""

    name: str
    command: str
    minutes: float
    needs: tuple[str, ...] = ()  # These suites must pass first.
    uses: tuple[str, ...] = ()  # It occupies one of each of these slots.
    has_no_count: bool = False  # A build, for example, counts as one test.
    parts: int = 1
    note: str = ""  # Printed when the suite starts.
    skips: tuple[str, ...] = ()  # Patterns of the skips that only this suite may have.

    @property
    def log_name(self) -> str:
        return "_".join(re.findall(r"[\w=,-]+", self.name)) + ".log"


def with_prerequisites(names: Iterable[str], suites: Mapping[str, Suite]) -> list[Suite]:
    """Return the named suites, each after everything that it needs."""
    return list(dict.fromkeys(suite for name in names for suite in [*with_prerequisites(suites[name].needs, suites), suites[name]]))


def read_skip_patterns(path: Path) -> list[str]:
    return [line for line in path.read_text(encoding="utf-8").splitlines() if line and not line.startswith("#")]


class Run:
    """One suite's process and its result. The verdict is empty until the suite has ended."""

    def __init__(self, suite: Suite, log: Path) -> None:
        self.suite, self.log = suite, log
        self.passed = self.failed = self.skipped = 0
        self.seconds = self.cpu_seconds = 0.0
        self.verdict = ""
        self.skips: list[str] = []
        self.errors: list[str] = []
        self.process: subprocess.Popen[bytes] | None = None
        self._shown = 0

    def start(self) -> None:
        self._began, self._timed_out = time.monotonic(), False
        with self.log.open("w") as log:
            print(f"$ {self.suite.command}", file=log, flush=True)
            # Linux divides the CPU among sessions first, so a suite with many processes cannot starve another suite.
            self.process = subprocess.Popen(self.suite.command, shell=True, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                                            start_new_session=True)

    def send(self, number: int) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, number)

    def has_ended(self) -> bool:
        """Poll the process, and enforce the time limit."""
        pid, status, usage = os.wait4(self.process.pid, os.WNOHANG)
        self.seconds = time.monotonic() - self._began
        overdue = self.seconds - self.suite.minutes * 60
        if self._timed_out and (pid or overdue > GRACE_SECONDS):
            self.send(signal.SIGKILL)  # Nothing of it may run on beside the next suite.
        elif overdue > 0 and not pid and not self._timed_out:
            self._timed_out = True
            self.send(signal.SIGINT)
        if pid:
            self.process.returncode, self.cpu_seconds = os.waitstatus_to_exitcode(status), usage.ru_utime + usage.ru_stime
        return bool(pid)

    def show_new_output(self) -> None:
        with self.log.open("rb") as log:
            log.seek(self._shown)
            sys.stdout.buffer.write(log.read())
            sys.stdout.buffer.flush()
            self._shown = log.tell()

    def evaluate(self, allowed_skips: list[str] | None) -> None:
        """A suite fails by its own count, by its exit status, because it ran no test, or because of a skip that is not allowed."""
        text = self.log.read_text(errors="replace")
        counts = COUNTS.findall(text)
        self.passed, self.failed, self.skipped = (sum(int(count[column] or 0) for count in counts) for column in range(3))
        self.skips = SKIP.findall(text)
        if self.suite.has_no_count and not counts and self.process.returncode == 0:
            self.passed = 1
        if allowed_skips is not None:
            self.errors = [f"FAILED {skip} - this skip is not in tests/skips.txt" for skip in self.skips
                           if not any(fnmatch.fnmatchcase(skip, pattern) for pattern in (*allowed_skips, *self.suite.skips))]
            if self.skipped > len(self.skips):
                self.errors.append(f"FAILED {self.suite.name} - it counts {self.skipped} skips, but names only {len(self.skips)}")
        if self._timed_out or self.process.returncode != 0 or self.failed:
            self.errors += FAILURE.findall(text)[-40:] or text.splitlines()[-15:]
            self.fail(f"timed out after {self.suite.minutes:g} min" if self._timed_out else "FAILED")
        elif not self.passed:
            self.fail("ran no test")
        elif len(counts) < self.suite.parts and not self.suite.has_no_count:
            self.fail("a part ran no test")
        elif self.errors:
            self.fail("unexpected skip")
        else:
            self.verdict = "passed"

    def fail(self, verdict: str) -> None:
        self.verdict, self.failed = verdict, self.failed or 1


class Runner:
    """Starts each suite as soon as its prerequisites have passed and its slots are free. Earlier suites get a slot first."""

    def __init__(self, log_directory: Path, slots: Mapping[str, int], allowed_skips: list[str] | None = None) -> None:
        """allowed_skips holds shell patterns. Without it, any test may be skipped."""
        self.runs: dict[str, Run] = {}
        self._log_directory, self._free, self._allowed_skips = log_directory, Counter(slots), allowed_skips
        self._signals: list[int] = []
        self._began = time.monotonic()
        log_directory.mkdir(parents=True, exist_ok=True)

    def run(self, suites: list[Suite], live: str = "") -> None:
        """The output of the suite named by `live` is shown as it comes."""
        self.runs = {suite.name: Run(suite, self._log_directory / suite.log_name) for suite in suites}
        print(f"Each step writes its log to {self._log_directory}/NAME.log.", flush=True)
        forwarded = 0
        while unfinished := [run for run in self.runs.values() if not run.verdict]:
            signals = self._signals[forwarded:]
            forwarded += len(signals)
            for run in (run for run in unfinished if run.process):
                for number in signals:
                    run.send(number)
                self._poll(run, run.suite.name == live)
            for run in (run for run in unfinished if not run.process):
                self._start_if_ready(run)
            time.sleep(0.1)

    def stop(self, number: int, _frame: object) -> None:
        """Signal handler. The suites have process groups of their own, which a signal from the terminal does not reach."""
        self._signals.append(number)

    def _start_if_ready(self, run: Run) -> None:
        needs = [self.runs[name] for name in run.suite.needs]
        if self._signals:
            run.verdict = "not run"
        elif failed := [other.suite.name for other in needs if other.failed]:
            run.fail(f"not run: it needs {failed[0]}")
        elif all(other.verdict for other in needs) and Counter(run.suite.uses) <= self._free:
            self._free.subtract(run.suite.uses)
            self._progress(run, f"started with {run.suite.note}" if run.suite.note else "started")
            run.start()

    def _poll(self, run: Run, is_live: bool) -> None:
        has_ended = run.has_ended()
        if is_live:
            run.show_new_output()
        if has_ended:
            self._free.update(run.suite.uses)
            run.evaluate(self._allowed_skips)
            self._progress(run, run.verdict)

    def _progress(self, run: Run, event: str) -> None:
        minutes, seconds = divmod(int(time.monotonic() - self._began), 60)
        print(f"{minutes:3}:{seconds:02}  {run.suite.name}: {event}", flush=True)

    def report(self) -> int:
        """Print the failures, the table and the total, in that order because a long log is read from its end. Return the status."""
        runs = self.runs.values()
        if self._allowed_skips is not None:
            print("".join(f"\n  skip  {skip}" for run in runs for skip in run.skips))
        for run in runs:
            if run.errors:
                print(f"\n{run.suite.name} ({run.log}):", *(line[:400] for line in run.errors), sep="\n")
        print(f"\n{'passed':>7} {'failed':>7} {'skipped':>7} {'time':>8} {'CPU':>8}  suite: result")
        for r in runs:
            print(f"{r.passed:7} {r.failed:7} {r.skipped:7} {r.seconds:6.0f} s {r.cpu_seconds:6.0f} s  {r.suite.name}: {r.verdict}")
        outcome = "interrupted" if self._signals else "finished"
        print(f"{outcome} after {time.monotonic() - self._began:.0f} s; the logs are in {self._log_directory}")
        passed, failed, skipped = (sum(getattr(run, name) for run in runs) for name in ("passed", "failed", "skipped"))
        print(f"{passed} passed, {failed} failed, {skipped} skipped")
        return 1 if failed or self._signals else 0
