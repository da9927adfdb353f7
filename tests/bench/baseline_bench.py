"""notesd beside the notesd of release 0.5.0: the CPU for a list, and the latency while the credentials rotate."""

import os
import shutil
import subprocess
import tempfile
from pathlib import Path
from typing import Any

import app_bench
import peers
import report
from daemons import App
from measure import Cost, load
from servers import TOP

RELEASE, COMMIT = "0.5.0", "90f5fa4e"
OURS, THEIRS = "notesd", f"notesd {RELEASE}"
RATE = 3000
ROTATIONS = 7  # in each round, one a second
TOLERANCE = 1.1  # "No worse" allows the same tenth as the comparison with the last release.


def build_release(folder: str) -> str:
    """Return the path of the release's notesd. Only the first run builds it."""
    program = Path(folder, f"notesd-{RELEASE}")
    if not program.exists():
        app_bench.say(f"building {THEIRS} ...")
        archive = subprocess.run(["git", "archive", COMMIT], cwd=TOP, capture_output=True, check=False)
        if archive.returncode:
            raise peers.Missing(f"this checkout lacks commit {COMMIT}; run: git fetch --unshallow")
        with tempfile.TemporaryDirectory(dir=folder) as tree:
            subprocess.run(["tar", "-x", "-C", tree], input=archive.stdout, check=True)
            # The variables of an outer make must not reach this one.
            peers.run("env", "-i", f"PATH={os.environ['PATH']}", "make", f"-j{os.cpu_count()}", "build/release/notesd", cwd=tree)
            shutil.move(Path(tree, "build/release/notesd"), program)
    return str(program)


class Bench(app_bench.Bench):
    """Both programs use the same agent and database. Only one runs at a time, so that a rotation involves only that one."""

    def measure(self, who: str, program: str | None) -> None:
        self.seed()
        self.app = App(self.scratch, self.agent, self.root_ca)
        self.app.log_level = "warn"
        try:
            # With the default ID, each stopped notesd would remain a consumer, and rotations would wait for its grace period.
            self.app.start(program=program, words=("--consumer", "bench"))
            self.list_notes(1)  # warm-up
            cost = Cost(app=[self.app.process.pid])
            done = self.list_notes(self.plan.seconds)
            self.results.add("list", who, **done, **cost.per(done["requests"]))
            seconds = min(ROTATIONS, self.plan.rotation_seconds)
            before = self.agent.versions()["db"]
            with self.rotating([0, seconds]):
                done = self._steady(RATE, seconds)
            self.results.add("rotating", who, **done, p99_ms=done["p99_us"] / 1e3, versions=self.agent.versions()["db"] - before)
        finally:
            self.app.stop()

    def list_notes(self, seconds: int) -> Any:
        return load(self.tools.load, "--port", self.app.port, "--connections", 32, "--path", "/api/v1/notes?limit=20",
                    "--seconds", seconds)

    def run(self) -> None:
        programs = [(OURS, None), (THEIRS, build_release(self.folder))]
        self.start_servers()
        for number in range(self.plan.rounds):
            app_bench.say(f"round {number + 1} of {self.plan.rounds}: list, rotations ...")
            for who, program in programs[::-1] if number % 2 else programs:
                self.measure(who, program)

    def failures(self, who: str) -> int:
        return sum(run["bad_status"] + run["errors"] for cell in ("list", "rotating") for run in self.results.runs[(cell, who)])

    def targets(self) -> list[report.Goal]:
        return [report.Goal(f"notesd: CPU for a list, of {RELEASE}'s", f"<= {TOLERANCE}",
                            self.results.ratio("list", OURS, THEIRS, "app_us")),
                report.Goal(f"notesd: p99 during rotations, of {RELEASE}'s", f"<= {TOLERANCE}",
                            self.results.ratio("rotating", OURS, THEIRS, "p99_us")),
                report.Goal(f"notesd: failed requests in the comparison with {RELEASE}", "0", self.failures(OURS), 0)]

    def text(self) -> str:
        figures = [("CPU for a list, µs", "list", "app_us", 1), ("lists a second", "list", "per_second", 0),
                   (f"p99 at {RATE:,} requests a second during rotations, ms", "rotating", "p99_ms", 2),
                   ("rotations in a round", "rotating", "versions", 0)]
        return "\n\n".join([report.goals_table(self.targets()), report.comparison("", self.results, (OURS, THEIRS), figures),
                            f"Medians of {self.plan.rounds} rounds. {THEIRS} failed {self.failures(THEIRS)} requests. "
                            f"Versions: {self.versions}.\n"])


def bench(plan: Any, folder: str) -> Bench:
    done = Bench(plan, folder)
    try:
        done.run()
    finally:
        done.stop()
    return done
