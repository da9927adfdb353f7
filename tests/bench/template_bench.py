"""leasekeeperd beside `bao agent` or `vault agent` on the same templates: start, CPU, memory, and one secret that changes."""

import os
import time

import agent_bench
import measure
import report
from programs import bao_program

OURS, THEIRS = agent_bench.OURS, agent_bench.THEIRS


class Candidate(agent_bench.Candidate):
    """Either agent: the file is the same (bao agent passes over rate_limit), and so is how often static secrets are read again."""

    interval_s = 60
    vault_lines = ("rate_limit = 0",)

    def head(self):
        return f'template_config {{ static_secret_render_interval = "{self.interval_s}s" }}\n'

    def block(self, name, path):
        fields = "username={{ .Data.data.username }}\\npassword={{ .Data.data.password }}\\n"
        return f'''template {{
  destination = "{self.out}/{name}"
  perms       = "0600"
  contents    = "{{{{ with secret \\"{path.replace("/", "/data/")}\\" }}}}{fields}{{{{ end }}}}"
}}'''

    def run(self):
        done = super().run()
        return {**done, **self.change_one()} if done["start_s"] else done

    def change_one(self):
        """Return: what an interval costs in which one secret changes, and when its file has it."""
        pids, value = measure.family(self.process.pid), f"changed-{self.number}"
        before = {name: os.stat(os.path.join(self.out, name)).st_mtime_ns for name in os.listdir(self.out)}
        cpu, began, seen = measure.cpu_seconds(pids), time.monotonic(), None
        self.ground.bao.vault().write("kvs/data/s0", {"data": {"username": "user0", "password": value}})
        while time.monotonic() < began + self.interval_s * (1 if seen else 3):
            time.sleep(0.1)
            if seen is None and value in self.read("s0"):
                seen = time.monotonic() - began
        after = {name: os.stat(os.path.join(self.out, name)).st_mtime_ns for name in before}
        return {"change_s": seen, "change_cpu_s": (measure.cpu_seconds(pids) - cpu) * self.interval_s / (time.monotonic() - began),
                "rewritten": sum(after[name] != before[name] for name in before)}

    def read(self, name):
        with open(os.path.join(self.out, name), encoding="utf-8") as f:
            return f.read()


class Ours(Candidate):
    """leasekeeperd."""


class Theirs(Candidate):
    """The reference agent."""

    program, mode = bao_program(), "agent"


class Bench(agent_bench.Bench):
    """One run of all."""

    kinds = ((OURS, Ours), (THEIRS, Theirs))
    floors = ()
    kv_version = 2  # of the other one bao agent reads nothing again for a month

    def __init__(self, plan, folder):
        super().__init__(plan, folder)
        counts = (200,) if plan.quick else (1000, 10000)
        self.jobs = [agent_bench.Job(f"{count:,} templates", count, 0) for count in counts]
        Candidate.interval_s = 10 if plan.quick else 60

    def read_cached(self, candidate, who):
        """They are on no socket."""

    def text(self):
        whats = (("start s", "start_s", 2), ("CPU s until then", "start_cpu_s", 2), ("RSS MB", "rss_mb", 1),
                 ("private MB", "private_mb", 1), (f"CPU s in {Candidate.interval_s} s", "change_cpu_s", 2),
                 ("a change is written after s", "change_s", 1), ("files written anew", "rewritten", 0))
        return "\n\n".join([report.goals_table(self.targets()),
                            report.table(["until all is written, then one secret changes"] + [w[0] for w in whats],
                                         self.rows(whats)), self.remarks()]) + "\n"

    def targets(self):
        label = self.jobs[-1].label
        return [report.Goal(f"{label}: start, of {THEIRS}'s", "<= 0.2", self.ratio(label, "start_s"), 3),
                report.Goal(f"{label}: CPU until then, of {THEIRS}'s", "<= 0.1", self.ratio(label, "start_cpu_s"), 3),
                report.Goal(f"{label}: resident MB", "<= 28", self.resident_mb(label, OURS), 1),
                report.Goal(f"{label}: files written for one change", "<= 1", self.results.value(label, OURS, "rewritten"), 0)]


def bench(plan, folder):
    """Return: the Bench after its run."""
    one = Bench(plan, folder)
    one.run()
    return one
