"""What a rotation costs the agent if 100 or 1,000 consumers each watch the secret and acknowledge the new version."""

import contextlib
import json
import re
import socket
from typing import Any

import measure
import report
from agent_bench import POLICY, Ground, Job, OursOnSocket, say
from daemons import UnixConnection
from servers import Failed, wait_until

FEW, MANY = 100, 1000
NAME = "r0"


class Agent(OursOnSocket):  # type: ignore[misc]
    def block(self, name: str, path: str) -> str:
        return f'secret "{name}" {{ path = "{path}"  mint_burst = 100  grace = "1h"  allow {{ user = "0" }} }}'


class Consumers:
    """Each has a stream. They send their acknowledgements on one more connection, to stay below max_connections."""

    def __init__(self, agent: Agent, count: int, stack: contextlib.ExitStack):
        self.control = stack.enter_context(contextlib.closing(UnixConnection(agent.socket, 120)))
        self.streams = []
        for number in range(count):
            stream = stack.enter_context(socket.socket(socket.AF_UNIX))
            stream.connect(agent.socket)
            stream.settimeout(120)
            stream.sendall(f"GET /agent/v1/watch?name={NAME}&consumer=c{number} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
            self.streams.append(stack.enter_context(stream.makefile("rb")))

    def post(self, path: str, body: object = None) -> None:
        self.control.request("POST", f"/agent/v1/{path}", json.dumps(body) if body else None, {"Content-Type": "application/json"})
        response = self.control.getresponse()
        text = response.read()
        if response.status >= 300:
            raise Failed(f"{path}: {response.status} {text!r}")

    def take_next_version(self) -> None:
        for number, stream in enumerate(self.streams):
            event = next(filter(None, (re.match(rb"id: \w+:(\d+)", line) for line in stream)), None)
            if not event:
                raise Failed(f"the stream of consumer {number} ended")
            self.post(f"secrets/{NAME}/ack", {"version": int(event[1]), "consumer": f"c{number}"})


class Bench:
    def __init__(self, plan: Any):
        self.rounds, self.results = plan.rounds, measure.Results()
        self.versions: dict[str, str] = {}

    def run(self) -> None:
        self.ground = Ground(0, 1)
        try:
            self.versions = self.ground.versions()
            policy = POLICY + ' path "sys/leases/revoke*" { capabilities = ["update"] }'
            self.ground.bao.vault().write("sys/policies/acl/bench", {"policy": policy})
            with contextlib.ExitStack() as stack:
                crowds = {count: self.gather(count, stack) for count in (FEW, MANY)}
                for count in list(crowds) * self.rounds:
                    self.results.add("rotation", f"{count:,}", **self.rotate(*crowds[count]))
        finally:
            self.ground.stop()

    def gather(self, count: int, stack: contextlib.ExitStack) -> tuple[Agent, Consumers]:
        say(f"connecting {count:,} consumers ...")
        agent = Agent(self.ground, Job("one lease", 0, 1), count)
        stack.callback(agent.stop)
        agent.start()
        consumers = Consumers(agent, count, stack)
        consumers.take_next_version()
        self.rotate(agent, consumers)  # This also settles the first acknowledgements.
        return agent, consumers

    def database_users(self) -> set[str]:
        return {user for (user,) in self.ground.mariadb.sql("SELECT user FROM mysql.user WHERE user LIKE 'v-%'")}

    def rotate(self, agent: Agent, consumers: Consumers) -> dict[str, float]:
        """A rotation lasts from the request until the old lease has been revoked and the agent is idle."""
        users, pids, buckets = self.database_users(), measure.family(agent.process.pid), agent.buckets()
        consumers.control.close()  # The agent may have closed it while it was idle. The next request opens it again.
        cpu_s = measure.cpu_seconds(pids)
        consumers.post(f"rotate/{NAME}")
        consumers.take_next_version()
        wait_until("the old lease's revocation", lambda: users - self.database_users())
        measure.wait_until_idle(pids)
        return {"cpu_ms": (measure.cpu_seconds(pids) - cpu_s) * 1e3, **agent.turns(buckets)}

    def longest_iteration_ms(self, count: int) -> float:
        return float(max(run["turn_ms"] for run in self.results.runs[("rotation", f"{count:,}")]))

    def targets(self) -> list[Any]:
        return [report.Goal(f"consumers: CPU of a rotation with {MANY:,}, of that with {FEW}", "<= 12",
                            self.results.ratio("rotation", f"{MANY:,}", f"{FEW}", "cpu_ms"), 1),
                report.Goal("consumers: longest loop iteration during those rotations, ms at most", "<= 50",
                            self.longest_iteration_ms(MANY), 1)]

    def text(self) -> str:
        rows = [[f"{count:,}", report.number(self.results.value("rotation", f"{count:,}", "cpu_ms"), 1),
                 report.number(self.longest_iteration_ms(count), 1)] for count in (FEW, MANY)]
        return "\n\n".join([report.goals_table(self.targets()),
                            report.table(["consumers", "CPU of a rotation, ms", "longest loop iteration, ms at most"], rows),
                            f"Medians of {self.rounds} rounds. Versions: {self.versions}.\n"])


def bench(plan: Any, _folder: str) -> Bench:
    done = Bench(plan)
    done.run()
    return done
