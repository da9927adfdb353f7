"""Runs test suites, each with a time limit and a log of its own, and adds up their results. tiers.py says which."""

import concurrent.futures
import contextlib
import os
import re
import resource
import signal
import subprocess
import sys
import threading
import time
from dataclasses import dataclass
from pathlib import Path

COUNTS = re.compile(r"^(\d+) passed, (\d+) failed(?:, (\d+) skipped)?$", re.M)
FAILURE = re.compile(r"^(?:FAILED |ERROR |E   |\s*FAIL |make.*\*\*\* ).*", re.M)
GRACE_SECONDS = 30  # for a suite to stop its servers


@dataclass(frozen=True)
class Suite:
    """A shell command that prints "N passed, N failed" last."""

    name: str
    command: str
    minutes: float
    has_no_count: bool = False  # a build, for example, which counts as one test


@dataclass
class Result:
    suite: Suite
    log: Path
    passed: int = 0
    failed: int = 0
    skipped: int = 0
    seconds: float = 0
    cpu_seconds: float = 0
    verdict: str = "passed"

    def count(self, status: int, timed_out: bool) -> None:
        """A suite fails by its own count, by its exit status, or because it ran no test."""
        counts = COUNTS.findall(self.log.read_text(errors="replace"))
        if counts:
            self.passed, self.failed, self.skipped = (int(number or 0) for number in counts[-1])
        elif self.suite.has_no_count and status == 0:
            self.passed = 1
        if timed_out:
            self.verdict = f"timed out after {self.suite.minutes:g} min"
        elif status != 0 or self.failed:
            self.verdict = "FAILED"
        elif not self.passed:
            self.verdict = "ran no test"
        if self.verdict != "passed":
            self.failed = self.failed or 1


class Runner:
    def __init__(self, log_directory: Path) -> None:
        self.results: list[Result] = []
        self._log_directory = log_directory
        self._running: set[int] = set()
        self._stop_signal = 0
        self._lock = threading.RLock()
        self._began = time.monotonic()
        log_directory.mkdir(parents=True, exist_ok=True)

    def run(self, *lanes: list[Suite]) -> None:
        """Run the lanes at the same time, and the suites of each in order. The output of a single lane is shown as it comes."""
        def run_lane(lane: list[Suite]) -> None:
            for suite in lane:
                if not self._stop_signal:
                    self._run_suite(suite, live=len(lanes) == 1)
        with concurrent.futures.ThreadPoolExecutor(len(lanes)) as pool:
            list(pool.map(run_lane, lanes))

    def stop(self, number: int, _frame: object) -> None:
        """Signal handler. The suites have process groups of their own, which a signal from the terminal does not reach."""
        self._stop_signal = number
        for group in list(self._running):
            _signal_group(group, number)

    def _run_suite(self, suite: Suite, live: bool) -> None:
        result = Result(suite, self._log_directory / f"{suite.name}.log")
        self._print(f"=== {suite.name}: {suite.command}\n")
        began, shown, signals = time.monotonic(), 0, [signal.SIGINT, signal.SIGKILL]
        deadline = began + suite.minutes * 60
        with result.log.open("wb") as log:
            process = subprocess.Popen(suite.command, shell=True, stdin=subprocess.DEVNULL, stdout=log, stderr=log, process_group=0)
        self._running.add(process.pid)
        if self._stop_signal:  # it arrived while the suite was being started
            _signal_group(process.pid, self._stop_signal)
        while not (ended := os.wait4(process.pid, os.WNOHANG))[0]:
            if signals and time.monotonic() > deadline:
                _signal_group(process.pid, signals.pop(0))
                deadline += GRACE_SECONDS
            if live:
                shown = self._show(result.log, shown)
            time.sleep(0.1)
        self._running.remove(process.pid)
        process.returncode = os.waitstatus_to_exitcode(ended[1])
        timed_out = signal.SIGINT not in signals
        if timed_out:
            _signal_group(process.pid, signal.SIGKILL)  # nothing of it may run on beside the next suite
        result.seconds, result.cpu_seconds = time.monotonic() - began, _cpu_seconds(ended[2])
        result.count(process.returncode, timed_out)
        with self._lock:
            self._show(result.log, shown)
            self._print(f"=== {suite.name}: {result.verdict}, {result.seconds:.0f} s\n")
            self.results.append(result)

    def _print(self, text: str) -> None:
        with self._lock:
            print(text, end="", flush=True)

    def _show(self, log: Path, offset: int) -> int:
        with log.open("rb") as f:
            f.seek(offset)
            sys.stdout.buffer.write(f.read())
            sys.stdout.buffer.flush()
            return f.tell()

    def report(self) -> int:
        """Print the failures, the table and the total, in that order because a long log is read from its end. Return the status."""
        for result in self.results:
            if result.failed:
                print(f"\n{result.suite.name} ({result.log}):")
                for line in FAILURE.findall(result.log.read_text(errors="replace"))[-20:]:
                    print(line[:400])
        print(f"\n{'suite':20} {'passed':>7} {'failed':>7} {'skipped':>7} {'time':>8} {'CPU':>8}  result")
        for r in self.results:
            print(f"{r.suite.name:20} {r.passed:7} {r.failed:7} {r.skipped:7} {r.seconds:6.0f} s {r.cpu_seconds:6.0f} s  {r.verdict}")
        print(f"{'interrupted' if self._stop_signal else 'finished'} after {time.monotonic() - self._began:.0f} s")
        passed, failed, skipped = (sum(getattr(r, name) for r in self.results) for name in ("passed", "failed", "skipped"))
        print(f"{passed} passed, {failed} failed, {skipped} skipped")
        return 1 if failed or self._stop_signal else 0


def _cpu_seconds(usage: resource.struct_rusage) -> float:
    return usage.ru_utime + usage.ru_stime


def _signal_group(group: int, number: int) -> None:
    with contextlib.suppress(ProcessLookupError):
        os.killpg(group, number)
