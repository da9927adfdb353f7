"""leasekeeperd beside `bao agent` or `vault agent` on the same templates and with their defaults: the start, and one refresh."""

import contextlib
import os
import re
import time
from pathlib import Path
from typing import Any

import agent_bench
import measure
import report
from agent_bench import OURS, THEIRS, Job, say
from programs import bao_program

DEFAULT_INTERVAL_SECONDS = 300  # static_secret_render_interval of both agents
SETTLE_SECONDS = 2
CHANGED = "a-new-password"
EXITING = "exit_on_retry_failure"
FIELDS = "username={{ .Data.data.username }}\\npassword={{ .Data.data.password }}\\n"


def template(destination: str, path: str, body: str = FIELDS) -> str:
    return f'''template {{
  destination = "{destination}"
  perms       = "0600"
  contents    = "{{{{ with secret \\"{path.replace("/", "/data/")}\\" }}}}{body}{{{{ end }}}}"
}}'''


class Candidate(agent_bench.Candidate):
    mode, settings = "agent", ""

    def head(self):
        return self.settings

    def block(self, name, path):
        return template(f"{self.out}/{name}", path)


class Ours(Candidate):
    """leasekeeperd."""


class Exiting(Candidate):
    """leasekeeperd with a setting that makes it check its templates while they wait."""

    settings = "template_config { exit_on_retry_failure = true }\n"


class Theirs(Candidate):
    """The reference agent."""

    program = bao_program()


class Refresh:
    """Follows a running agent until it has read every secret again."""

    def __init__(self, who: str, candidate: Candidate):
        self.who, self.candidate = who, candidate
        self.unread = {name for name, _ in candidate.job.secrets()}
        self.pids = measure.family(candidate.process.pid)
        self.cpu_before, self.times_before = measure.cpu_seconds(self.pids), self.file_times()

    def file_times(self) -> set[tuple[str, int]]:
        return {(name, os.stat(f"{self.candidate.out}/{name}").st_mtime_ns) for name, _ in self.candidate.job.secrets()}

    def is_complete(self) -> bool:
        return not self.unread and CHANGED in Path(self.candidate.out, "s0").read_text()

    def figures(self) -> dict[str, float]:
        return {**self.candidate.footprint(), "refresh_cpu_s": measure.cpu_seconds(self.pids) - self.cpu_before,
                "rewritten": len(self.file_times() - self.times_before)}


class Bench(agent_bench.Bench):
    kinds = ((OURS, Ours), (THEIRS, Theirs))

    def __init__(self, plan: Any, folder: str):
        super().__init__(plan, folder)
        self.jobs = [Job(f"{count:,} templates", count, 0) for count in ((2, 20, 200) if plan.quick else (2, 1000, 10000))]
        self.rounds = min(plan.rounds, 3)
        Candidate.settings = 'template_config { static_secret_render_interval = "10s" }\n' if plan.quick else ""

    def run(self) -> None:
        say("starting the servers, writing the secrets ...")
        with contextlib.ExitStack() as self.cleanup:
            # With KV version 1, the reference would read nothing again for a month.
            self.ground = agent_bench.Ground(self.jobs[-1].count, 0, kv_version=2)
            self.cleanup.callback(self.ground.stop)
            self.versions, self.noise = self.ground.versions(), measure.noise()
            for job in self.jobs[1:] * self.rounds:
                self.start(job, EXITING, Exiting).stop()
            for job in self.jobs[:-1] * (self.rounds - 1):
                for who, kind in self.kinds:
                    self.start(job, who, kind).stop()
            # The agents of the last round wait for their refresh together. Those that use the least CPU while idle start first.
            running = [(who, self.start(job, who, kind)) for who, kind in self.kinds for job in self.jobs]
            time.sleep(SETTLE_SECONDS)
            self.await_refreshes({each.number: Refresh(who, each) for who, each in running if each.process.running()})

    def start(self, job: Job, who: str, kind: type[Candidate]) -> Candidate:
        self.number += 1
        candidate = kind(self.ground, job, self.number)
        self.cleanup.callback(candidate.stop)
        figures = candidate.start()
        self.results.add(job.label, who, **figures)
        say(f"{job.label}: {who} started in {report.number(figures['start_s'], 2)} s")
        if figures["start_s"] is None:
            candidate.stop()
        else:
            measure.wait_until_idle([candidate.process.pid])
        return candidate

    def await_refreshes(self, waiting: dict[int, Refresh]) -> None:
        """Change one secret, and measure each agent as soon as the server's audit log shows that it has read them all."""
        say("waiting for each agent's refresh ...")
        self.ground.bao.vault().write("kvs/data/s0", {"data": {"username": "user0", "password": CHANGED}})
        deadline, unfinished = time.monotonic() + 1.5 * DEFAULT_INTERVAL_SECONDS, ""
        with open(self.ground.bao.audit_log, encoding="utf-8") as audit:
            audit.seek(0, os.SEEK_END)
            while waiting and time.monotonic() < deadline:
                *lines, unfinished = (unfinished + audit.read()).split("\n")
                for line in lines:
                    reader, secret = re.search(r'"candidate":"(\d+)"', line), re.search(r'"path":"kvs/data/(\w+)"', line)
                    if reader and secret and int(reader[1]) in waiting:
                        waiting[int(reader[1])].unread.discard(secret[1])
                time.sleep(SETTLE_SECONDS)
                for number in [number for number, refresh in waiting.items() if refresh.is_complete()]:
                    refresh = waiting.pop(number)
                    self.results.add(refresh.candidate.job.label, refresh.who, **refresh.figures())
                    say(f"{refresh.candidate.job.label}: {refresh.who} has refreshed")
                    refresh.candidate.stop()
        self.late = [f"{each.candidate.job.label}: {each.who} did not finish its refresh; {len(each.unread)} secrets were left."
                     for each in waiting.values()]

    def text(self) -> str:
        columns = (("start, s", "start_s", 2), ("its CPU, s", "start_cpu_s", 2), ("CPU of a refresh, s", "refresh_cpu_s", 2),
                   ("memory, MB", "memory_mb", 1), ("anonymous", "anonymous_mb", 1), ("peak", "peak_mb", 1), ("state", "state_mb", 1))
        table = report.table(["templates: agent", *(title for title, _, _ in columns)], self.rows(columns))
        return "\n\n".join([report.goals_table(self.targets()), table, *self.late, self.remarks()]) + "\n"

    def targets(self) -> list[report.Goal]:
        medium, large = (job.label for job in self.jobs[1:])
        few_s, many_s = (self.results.value(label, EXITING, "start_cpu_s") for label in (medium, large))
        return [*(report.Goal(f"{label}: start with defaults, of {THEIRS}'s", "<= 0.3", self.ratio(label, "start_s"), 3)
                  for label in (medium, large)),
                report.Goal(f"{large}: CPU of a start with {EXITING}, of that for {medium}", "<= 12",
                            many_s / few_s if few_s and many_s else None, 1),
                report.Goal(f"{large}: files written for one change", "<= 1", self.results.value(large, OURS, "rewritten"), 0)]


def bench(plan, folder):
    """Return: the Bench after its run."""
    one = Bench(plan, folder)
    one.run()
    return one
