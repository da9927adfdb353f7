"""Whether cost follows the request: commands that name one of many secrets, many watchers of a large value, and a huge value.

A stub takes the place of Vault.
"""

import contextlib
import resource
import socket
from typing import Any

import measure
import report
from agent_bench import say
from cli import in_pipe
from growth_bench import Agent
from servers import Failed

KIB, MIB = 1 << 10, 1 << 20
FEW, MANY = 10, 10_000
COMMANDS, RUNS = ("status", "wait", "rotate"), 9
WATCHED_BYTES, WATCHERS = 900 * KIB, 200
HUGE_BYTES = 30 * MIB


def run(agent: Agent, *words: str) -> None:
    done = in_pipe(agent.socket, *words)
    if done.returncode != 0:
        raise Failed(f"{' '.join(words)} failed: {done.stdout}{done.stderr}")


def total_cpu_s(agent: Agent) -> float:
    """Return the CPU time of the agent, and of all commands and agents that have exited."""
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return float(usage.ru_utime + usage.ru_stime + measure.cpu_seconds([agent.process.pid]))


def command_cpu_ms(agent: Agent, *words: str) -> float:
    """Return the CPU time of the command and the agent together."""
    before = total_cpu_s(agent)
    run(agent, *words)
    return (total_cpu_s(agent) - before) * 1e3


def memory(agent: Agent, key: str) -> int:
    measure.wait_until_idle([agent.process.pid])
    return int(measure.status_kib([agent.process.pid], key)) * KIB


def change_value(agent: Agent, letter: str, size: int) -> None:
    agent.vault.value = letter * size
    run(agent, "rotate", "r0")


def watchers_growth(count: int) -> int:
    """Return how much memory the agent allocates to send a new value to watchers that have stopped reading."""
    with contextlib.ExitStack() as stack:
        agent = Agent(1, stack, "kv/data")
        for _ in range(count):
            stream = stack.enter_context(socket.socket(socket.AF_UNIX))
            stream.connect(agent.socket)
            stream.sendall(b"GET /agent/v1/watch?name=r0 HTTP/1.1\r\nHost: localhost\r\n\r\n")
            stream.recv(1)
        before = memory(agent, "VmData")  # Unlike the RSS, this includes blocks that have not been written yet.
        change_value(agent, "p", WATCHED_BYTES)
        return memory(agent, "VmData") - before


def huge_value_peaks() -> tuple[int, int, int]:
    """Return the agent's peak RSS after reading the value, after replacing it, and after a restart from the saved state."""
    with contextlib.ExitStack() as stack:
        agent = Agent(1, stack, "kv/data")
        change_value(agent, "p", HUGE_BYTES)
        first = memory(agent, "VmHWM")
        change_value(agent, "q", HUGE_BYTES)
        second = memory(agent, "VmHWM")
        agent.process.terminate()
        agent.process.wait()
        agent.start(stack)
        agent.wait_for("the restart", lambda: in_pipe(agent.socket, "wait", "r0").returncode == 0)
        return first, second, memory(agent, "VmHWM")


class Part:
    """This stands for a module in bench.py."""

    def __init__(self) -> None:
        self.results = measure.Results()
        self.versions: dict[str, str] = {}

    def measure_commands(self) -> None:
        with contextlib.ExitStack() as stack:
            agents = {count: Agent(count, stack) for count in (FEW, MANY)}
            for agent in agents.values():
                run(agent, "wait")  # A new agent first waits for its consumers.
            for command in COMMANDS:
                for number in range(RUNS):  # Each run names another secret, so that mint_burst delays no rotation.
                    for count, agent in agents.items():
                        self.results.add(command, str(count), cpu_ms=command_cpu_ms(agent, command, f"r{number}"))

    def measure_templates(self) -> None:
        with contextlib.ExitStack() as stack:
            agents = {count: Agent(1, stack, templates=count) for count in (FEW, MANY)}
            for agent in agents.values():
                run(agent, "wait")
            for _ in range(RUNS):
                for count, agent in agents.items():
                    self.results.add("templates", str(count), cpu_ms=command_cpu_ms(agent, "status", "r0"))

    def bench(self, plan: Any, _folder: str) -> "Part":
        self.rounds = plan.rounds
        for number in range(plan.rounds):
            say(f"cost: round {number + 1} ...")
            self.measure_commands()
            self.measure_templates()
            added = watchers_growth(WATCHERS) - watchers_growth(1)
            first, second, restart = (peak / HUGE_BYTES for peak in huge_value_peaks())
            self.results.add("memory", "agent", watchers=added / WATCHED_BYTES, first=first, second=second, restart=restart)
        return self

    def targets(self) -> list[Any]:
        goals = [report.Goal(f"{command} NAME: CPU with {MANY:,} secrets, of that with {FEW}", "<= 3",
                             self.results.ratio(command, str(MANY), str(FEW), "cpu_ms"), 1) for command in COMMANDS]
        goals.append(report.Goal(f"status NAME: CPU with {MANY:,} templates, of that with {FEW}", "<= 3",
                                 self.results.ratio("templates", str(MANY), str(FEW), "cpu_ms"), 1))
        sizes = [(f"{WATCHERS} watchers that do not read: memory beyond that for one, of the value's size", "<= 1", "watchers"),
                 (f"reading {HUGE_BYTES // MIB} MiB: peak memory, of the value's size", "<= 5", "first"),
                 (f"replacing {HUGE_BYTES // MIB} MiB: peak memory, of the value's size", "<= 5", "second"),
                 (f"restarting with {HUGE_BYTES // MIB} MiB: peak memory, of the value's size", "<= 5", "restart")]
        return goals + [report.Goal(name, wanted, self.results.value("memory", "agent", what), 1) for name, wanted, what in sizes]

    def text(self) -> str:
        rows = [[f"{command} NAME", *(report.number(self.results.value(command, str(count), "cpu_ms"), 1) for count in (FEW, MANY))]
                for command in COMMANDS]
        return "\n\n".join([report.goals_table(self.targets()), report.table(["CPU, ms", f"{FEW} secrets", f"{MANY:,} secrets"], rows),
                            f"Medians of {self.rounds} rounds, with a stub in place of Vault.\n"])


PART = Part()
