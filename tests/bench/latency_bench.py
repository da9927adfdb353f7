"""notesd's latency during rotations, beside the previous release's.

The p99 of a round varies far more than two releases differ. The releases therefore take turns in short rounds, until the ratio is
precise or the time is up.
"""

import time
from typing import Any

import app_bench
import previous
import report
import rounds
from daemons import App
from measure import Cost

OURS, THEIRS = "this checkout", previous.VERSION
RATE, SECONDS, WARM_SECONDS = 3000, 3, 1  # There is one rotation a second.
ROUNDS_PER_AGENT = app_bench.MINT_BURST // (2 * SECONDS) - 1
FIGURES = {"p99_us": "p99, µs", "p50_us": "p50, µs", "app_us": "CPU for a request, µs"}


class Bench(app_bench.Bench):
    def measure(self, who: str, program: str | None) -> None:
        """Both builds use the same agent and database. Only one runs at a time, so that a rotation involves only that one."""
        self.app = App(self.scratch, self.agent, self.root_ca)
        self.app.log_level = "warn"
        try:
            # With the default ID, each stopped notesd would remain a consumer, and rotations would wait for its grace period.
            self.app.start(program=program, words=("--consumer", "bench"))
            before, cost = self.agent.versions()["db"], Cost(app=[self.app.process.pid])
            with self.rotating([0, SECONDS]):
                done = self._steady(RATE, SECONDS, "--warm", WARM_SECONDS)
            self.results.add("rotating", who, **done, **cost.per(RATE * SECONDS), versions=self.agent.versions()["db"] - before)
        finally:
            self.app.stop()

    def run(self) -> None:
        programs = [(OURS, None), (THEIRS, previous.program("notesd", self.folder))]
        self.start_servers()
        deadline = time.monotonic() + self.plan.part_limit_seconds
        for number in rounds.until_precise(self.plan.rounds, deadline, self.ratios):
            app_bench.say(f"latency: round {number + 1} ...")
            if number > 0 and number % ROUNDS_PER_AGENT == 0:  # Otherwise mint_burst would delay the rotations.
                self.agent.stop()
                self.start_agent(f"agent-{number}")
            self.seed()
            for who, program in programs[::-1] if number % 2 else programs:
                self.measure(who, program)

    def ratios(self) -> list[rounds.Ratios]:
        return [rounds.Ratios(title.partition(",")[0], self.results.ratios("rotating", OURS, THEIRS, what))
                for what, title in FIGURES.items()]

    def failures(self, who: str) -> int:
        return sum(run["bad_status"] + run["errors"] for run in self.results.runs[("rotating", who)])

    def targets(self) -> list[report.Goal]:
        return [report.Goal(f"notesd: p99 at {RATE:,} requests/s during rotations, of {THEIRS}'s", "<= 1.0",
                            self.results.ratio("rotating", OURS, THEIRS, "p99_us")),
                report.Goal("notesd: failed requests during those rotations", "0", self.failures(OURS), 0)]

    def text(self) -> str:
        figures = [*((title, "rotating", what, 0) for what, title in FIGURES.items()),
                   ("rotations in a round", "rotating", "versions", 0)]
        return "\n\n".join([report.goals_table(self.targets()), report.comparison("medians", self.results, (OURS, THEIRS), figures),
                            report.table([f"of {THEIRS}'s", *rounds.HEAD], [each.row() for each in self.ratios()]),
                            f"notesd {THEIRS} failed {self.failures(THEIRS)} requests. Versions: {self.versions}.\n"])


def bench(plan: Any, folder: str) -> Bench:
    done = Bench(plan, folder)
    try:
        done.run()
    finally:
        done.stop()
    return done
