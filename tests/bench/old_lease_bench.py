"""What each interface costs while every secret has as many old leases as the agent keeps (docs/CONCEPTS.md, "Revocation").

A stub takes the place of Vault.
"""

import contextlib
import signal
from collections.abc import Callable
from typing import Any

import measure
import report
from agent_bench import say
from cli import in_pipe
from cost_bench import total_cpu_s
from daemons import UnixConnection, ask
from growth_bench import Agent
from servers import Failed

OLD, RUNS = 32, 3
# The tasks in their order, and how often each runs. A rotation ends the old leases, so it comes last.
TASKS = {"status NAME": RUNS, "explain NAME": RUNS, "wait NAME": RUNS, "status": RUNS, "status -json": RUNS, "health": RUNS,
         "metrics": RUNS, "wait": RUNS, "wait -strict -timeout 0": RUNS, "reload": RUNS,
         "restart": 1, "rotate NAME": RUNS, "rotate": 1}


class Site(Agent):
    """Each secret has a file without a hook, so SIGHUP leaves its old lease alive, and renewed."""

    def __init__(self, count: int, old: int, stack: contextlib.ExitStack):
        self.count, self.old, self.stack = count, old, stack
        super().__init__(count, stack)
        for _ in range(old):
            self.replace_all()
        self.run("wait")
        self.check_old_leases()

    def settings(self, number: int) -> str:
        return f'mint_burst = 100  file "{self.directory}/out/r{number}" {{ }}'

    def get(self, path: str) -> Any:
        response = ask(UnixConnection(self.socket, 60), "GET", f"/agent/v1/{path}")
        if response.status != 200:
            raise Failed(f"{path} was refused with status {response.status}")
        return response

    def run(self, command: str) -> None:
        done = in_pipe(self.socket, *command.split())
        if (done.returncode != 0) != ("-strict" in command and self.old > 0):
            raise Failed(f"{command} exited with {done.returncode}: {done.stdout[:500]}{done.stderr[:500]}")

    def replace_all(self) -> None:
        issued = self.vault.events["issued"]
        expected = len(issued) + self.count
        self.process.send_signal(signal.SIGHUP)
        self.wait_for("the new leases", lambda: len(issued) >= expected)

    def check_old_leases(self) -> None:
        counts = {len(secret["expiring"]) for secret in self.get("status").json()["secrets"]}
        if counts != {self.old}:
            raise Failed(f"the secrets have {sorted(counts)} old leases instead of {self.old}")

    def cpu_ms(self, work: Callable[..., object], *args: str) -> float:
        """Return the CPU time of the agent and of any command, until the agent is idle."""
        before = total_cpu_s(self)
        work(*args)
        measure.wait_until_idle([self.process.pid])
        return (total_cpu_s(self) - before) * 1e3

    def restart(self) -> None:
        """A start checks every saved lease by renewing it."""
        renewed = self.vault.events["renewed"]
        expected = len(renewed) + self.count * (self.old + 1)
        self.process.terminate()
        self.process.wait()
        self.start(self.stack)
        self.wait_for("the checks of the saved leases", lambda: len(renewed) >= expected)

    def rotate_all(self) -> None:
        """This includes the revocations, which follow after the grace period of 30 s."""
        self.run("rotate -no-wait")
        self.wait_for("the revocations", lambda: len(self.vault.events["revoked"]) >= self.count * (self.old + 1))

    def measure(self, task: str, number: int) -> float:
        """Each run of a task names another secret."""
        match task.replace("NAME", f"r{number}").split():
            case ["metrics"]:
                return self.cpu_ms(self.get, "metrics")
            case ["restart"]:
                return self.cpu_ms(self.restart)
            case ["rotate"]:
                return self.cpu_ms(self.rotate_all)
            case words:
                return self.cpu_ms(self.run, " ".join(words))


class Part:
    """This stands for a module in bench.py."""

    def __init__(self) -> None:
        self.results = measure.Results()
        self.versions: dict[str, str] = {}

    def bench(self, plan: Any, _folder: str) -> "Part":
        many = 100 if plan.quick else 1000
        sizes = [(many // 10, OLD), (many, OLD), (many, 0)]
        self.titles = tuple(f"{count:,} secrets with {old} old leases" for count, old in sizes)
        with contextlib.ExitStack() as stack:
            say("leases: issuing them ...")
            sites = {title: Site(*size, stack) for title, size in zip(self.titles, sizes, strict=True)}
            for task, runs in TASKS.items():
                say(f"leases: {task} ...")
                for number in range(runs):
                    for title, site in sites.items():
                        self.results.add(task, title, cpu_ms=site.measure(task, number))
        return self

    def targets(self) -> list[report.Goal]:
        """A command that names one secret should hardly depend on the others. Any other task may grow with their number."""
        few, many, _ = self.titles
        return [report.Goal(f"{task}: CPU for {many}, of that for a tenth of them", "<= 3" if "NAME" in task else "<= 12",
                            self.results.ratio(task, many, few, "cpu_ms"), 1) for task in TASKS]

    def text(self) -> str:
        figures = [(task, task, "cpu_ms", 1) for task in TASKS]
        return "\n\n".join([report.goals_table(self.targets()), report.comparison("CPU, ms", self.results, self.titles, figures),
                            f"The restart and the rotation of all secrets run once. The other figures are medians of {RUNS} runs.\n"])


PART = Part()
