"""Both daemons beside those of the previous release, in turns: the agent's start, memory and missing keys, and notesd's speed."""

from pathlib import Path
from typing import Any

import app_bench
import delivery_bench
import measure
import previous
import report
import template_bench
from agent_bench import Job
from daemons import App
from measure import Cost, load
from servers import Failed

OURS, THEIRS = "this checkout", previous.VERSION
MISSES, RENDERS = 100_000, 10
MISSING = f"{MISSES:,} missing keys"


class Templates(template_bench.Ours):
    def __init__(self, ground: Any, job: Job, program: str | None):
        self.program = program or ""
        super().__init__(ground, job, 0)

    def head(self) -> str:
        return ""

    def run(self) -> dict[str, float]:
        figures = self.start()
        if figures["start_s"] is None:
            raise Failed(f"the agent did not write all files:\n{self.process.tail()}")
        measure.wait_until_idle([self.process.pid])
        return {**figures, **self.footprint()}


class MissingKeys(Templates):
    """One template prints a missing key in a loop. Each reload renders it again, which keeps the login out of the measurement."""

    def head(self) -> str:
        return f'listener "unix" {{ address = "{self.socket}" }}\ntemplate_config {{ cpu_limit = "20s" }}\n'

    def block(self, name: str, path: str) -> str:
        loop = f"{{{{ $secret := . }}}}{{{{ range loop {MISSES} }}}}{{{{ toJSON $secret.Data.data.pasword }}}}{{{{ end }}}}"
        return str(template_bench.template(f"{self.out}/{name}", path, loop)).replace("{", "{\n error_on_missing_key = false", 1)

    def run(self) -> dict[str, float]:
        super().run()
        output, cost = Path(self.out, "s0"), Cost(render=[self.process.pid])
        for _ in range(RENDERS):
            output.unlink()
            self.agent.ask("POST", "reload")
            self.process.wait_for("the file to be written again", output.exists)
        figures = {"render_ms": cost.per(RENDERS)["render_us"] / 1e3}
        if output.read_text() != "null" * MISSES:
            raise Failed(f"the template did not print {MISSING}")
        return figures


class Bench(app_bench.Bench):
    def __init__(self, plan: Any, folder: str):
        super().__init__(plan, folder)
        self.jobs = [Job(f"{count:,} templates", count, 0) for count in (2, 200 if plan.quick else 10000)]

    def turns(self, name: str) -> list[tuple[str, str | None]]:
        """Return both builds of a program for each round. They take turns at going first."""
        programs = [(OURS, None), (THEIRS, previous.program(name, self.folder))]
        return [each for number in range(self.plan.rounds) for each in (programs[::-1] if number % 2 else programs)]

    def measure_agents(self) -> None:
        turns, ground = self.turns("leasekeeperd"), delivery_bench.Ground()
        try:
            ground.start(self.jobs[-1].count, ())
            self.versions |= ground.versions()
            for kind, job in [(MissingKeys, Job(MISSING, 1, 0)), *((Templates, job) for job in self.jobs)]:
                for who, program in turns:
                    app_bench.say(f"{who}: {job.label} ...")
                    agent = kind(ground, job, program)
                    try:
                        self.results.add(job.label, who, **agent.run())
                    finally:
                        agent.remove()
        finally:
            ground.stop()

    def measure_notesd(self, who: str, program: str | None) -> None:
        """Both builds use the same agent and database."""
        app_bench.say(f"{who}: notesd's lists ...")
        self.seed()
        self.app = App(self.scratch, self.agent, self.root_ca)
        self.app.log_level = "warn"
        try:
            self.app.start(program=program)
            self.list_notes(1)  # warm-up
            cost = Cost(app=[self.app.process.pid])
            done = self.list_notes(self.plan.seconds)
            self.results.add("list", who, **done, **cost.per(done["requests"]))
        finally:
            self.app.stop()

    def list_notes(self, seconds: int) -> Any:
        return load(self.tools.load, "--port", self.app.port, "--connections", 32, "--path", "/api/v1/notes?limit=20",
                    "--seconds", seconds)

    def run(self) -> None:
        self.measure_agents()
        self.start_servers()
        for who, program in self.turns("notesd"):
            self.measure_notesd(who, program)

    def figures(self) -> list[tuple[str, str, str, int]]:
        """Return the figures that must be no worse than the previous release's, in the form that report.comparison() takes."""
        agent = (("CPU of the start, s", "start_cpu_s", 3), ("anonymous memory, MB", "anonymous_mb", 1),
                 ("peak memory, MB", "peak_mb", 1))
        return [*((f"{job.label}: {title}", job.label, what, digits) for job in self.jobs for title, what, digits in agent),
                ("notesd: CPU for a list, µs", "list", "app_us", 1)]

    def failures(self, who: str) -> int:
        return sum(run["bad_status"] + run["errors"] for run in self.results.runs[("list", who)])

    def targets(self) -> list[report.Goal]:
        return [*(report.Goal(f"{title.rpartition(', ')[0]}, of {THEIRS}'s", previous.NO_WORSE,
                              self.results.ratio(cell, OURS, THEIRS, what)) for title, cell, what, _ in self.figures()),
                report.Goal(f"{MISSING}: CPU of a render, of {THEIRS}'s", "<= 1.5",
                            self.results.ratio(MISSING, OURS, THEIRS, "render_ms")),
                report.Goal(f"notesd: failed requests in the comparison with {THEIRS}", "0", self.failures(OURS), 0)]

    def text(self) -> str:
        figures = [*self.figures(), (f"{MISSING}: CPU of a render, ms", MISSING, "render_ms", 1),
                   ("notesd: lists a second", "list", "per_second", 0)]
        remark = f"Medians of {self.plan.rounds} rounds. notesd {THEIRS} failed {self.failures(THEIRS)} requests."
        return "\n\n".join([report.goals_table(self.targets()), report.comparison("", self.results, (OURS, THEIRS), figures),
                            f"{remark} Versions: {self.versions}.\n"])


def bench(plan: Any, folder: str) -> Bench:
    done = Bench(plan, folder)
    try:
        done.run()
    finally:
        done.stop()
    return done
