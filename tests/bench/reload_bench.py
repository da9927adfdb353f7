"""How long a reload blocks an agent with many secrets if one block has changed, beside the previous release.

A stub takes the place of Vault.
"""

import contextlib
import re
import time
from typing import Any

import measure
import previous
import report
from agent_bench import OURS, say
from daemons import UnixConnection, ask
from growth_bench import Agent
from servers import Failed

THEIRS = f"{OURS} {previous.VERSION}"
RUNS = 5  # in each round


class Site(Agent):
    """Each KV secret has a file, as in the agent part."""

    def __init__(self, count: int, stack: contextlib.ExitStack, program: str):
        if program:
            self.command = (program,)
        super().__init__(count, stack, "kv/data")

    def settings(self, number: int) -> str:
        return f'refresh = "24h"  file "{self.directory}/out/r{number}" {{ format = "env" }}'

    def reload(self, number: int) -> dict[str, float]:
        """Rename the output of the first secret. The agent responds in the loop iteration that applies the change."""
        config, output = self.directory / "secrets-0.hcl", self.directory / f"out/changed-{number}"
        config.write_text(re.sub('file "[^"]*"', f'file "{output}"', config.read_text(), count=1))
        began, cpu_s = time.perf_counter(), measure.cpu_seconds([self.process.pid])
        response = ask(UnixConnection(self.socket, 60), "POST", "/agent/v1/reload")
        blocked_s = time.perf_counter() - began
        if response.status != 200:
            raise Failed(f"the reload was refused with status {response.status}: {response.text[:200]}")
        self.wait_for("the renamed file", output.exists)
        return {"blocked_ms": blocked_s * 1e3, "cpu_ms": (measure.cpu_seconds([self.process.pid]) - cpu_s) * 1e3}


class Part:
    """This stands for a module in bench.py."""

    def __init__(self) -> None:
        self.results = measure.Results()
        self.versions: dict[str, str] = {}

    def bench(self, plan: Any, folder: str) -> "Part":
        self.count, self.runs = 200 if plan.quick else 10_000, plan.rounds * RUNS
        programs = {OURS: "", THEIRS: previous.program(OURS, folder)}
        with contextlib.ExitStack() as stack:
            say(f"reload: fetching {self.count:,} secrets ...")
            sites = [(who, Site(self.count, stack, program)) for who, program in programs.items()]
            for number in range(self.runs):
                for who, site in sites[::-1] if number % 2 else sites:
                    self.results.add("reload", who, **site.reload(number))
        return self

    def targets(self) -> list[report.Goal]:
        title = f"reload of {self.count:,} secrets with one changed block"
        return [report.Goal(f"{title}: the agent is blocked for, ms", "<= 100", self.results.value("reload", OURS, "blocked_ms"), 0),
                report.Goal(f"{title}: the same, of {previous.VERSION}'s", previous.NO_WORSE,
                            self.results.ratio("reload", OURS, THEIRS, "blocked_ms"))]

    def text(self) -> str:
        figures = [("Until the response, ms", "reload", "blocked_ms", 0), ("CPU until the agent is idle, ms", "reload", "cpu_ms", 0)]
        return "\n\n".join([report.goals_table(self.targets()), report.comparison("reload", self.results, (OURS, THEIRS), figures),
                            f"Medians of {self.runs} reloads, with a stub in place of Vault.\n"])


PART = Part()
