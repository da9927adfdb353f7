"""What `leasekeeper wait` costs an agent with many secrets, and whether `status` is linear in its names."""

import contextlib
import resource
import time
from typing import Any

import measure
import report
from agent_bench import say
from cli import in_pipe
from growth_bench import Agent
from servers import Failed

SECRETS, FEW_NAMES = 3000, 300


def polling_share(agent: Agent, seconds: int) -> float:
    """Return the share of a core that the agent uses while wait polls until its timeout."""
    began, cpu_s = time.monotonic(), measure.cpu_seconds([agent.process.pid])
    done = in_pipe(agent.socket, "wait", "-timeout", f"{seconds}s")
    if "the configuration is not in effect" not in done.stderr:
        raise Failed(f"wait did not poll until its timeout: {done.stderr}")
    return float(measure.cpu_seconds([agent.process.pid]) - cpu_s) / (time.monotonic() - began)


def status_cpu_ms(agent: Agent, names: int) -> float:
    def children_ms() -> float:
        usage = resource.getrusage(resource.RUSAGE_CHILDREN)
        return (usage.ru_utime + usage.ru_stime) * 1e3

    before = children_ms()
    done = in_pipe(agent.socket, "status", *(f"r{i}" for i in range(names)))
    done.check_returncode()
    return children_ms() - before


class Part:
    """This stands for a module in bench.py."""

    def __init__(self) -> None:
        self.results = measure.Results()
        self.versions: dict[str, str] = {}

    def bench(self, plan: Any, _folder: str) -> "Part":
        self.rounds = plan.rounds
        with contextlib.ExitStack() as stack:
            agent = Agent(SECRETS, stack)
            # A refused reload stays unfinished, and costs the agent nothing.
            (agent.state.parent / "typo.hcl").write_text("typo = 1\n")
            in_pipe(agent.socket, "reload")
            for _ in range(plan.rounds):
                say(f"wait: {SECRETS:,} secrets ...")
                self.results.add("wait", "agent", share=polling_share(agent, 10))
                for names in (FEW_NAMES, SECRETS):
                    self.results.add("status", str(names), cpu_ms=status_cpu_ms(agent, names))
        return self

    def targets(self) -> list[Any]:
        return [report.Goal(f"wait with {SECRETS:,} secrets: the agent's share of a core", "<= 0.1",
                            self.results.value("wait", "agent", "share"), 3),
                report.Goal(f"status: CPU with {SECRETS:,} names, of that with {FEW_NAMES}", "<= 12",
                            self.results.ratio("status", str(SECRETS), str(FEW_NAMES), "cpu_ms"), 1)]

    def text(self) -> str:
        return f"{report.goals_table(self.targets())}\n\nMedians of {self.rounds} rounds, with a stub in place of Vault.\n"


PART = Part()
