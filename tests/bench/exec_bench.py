"""What `leasekeeper exec -file` adds to a program's start, and how the cost of `-env-all` grows with the number of fields.

The secrets come from a fake Vault, because OpenBao refuses one with 1,000 fields. The agent has them before the first start.
"""

import contextlib
import json
import os
import subprocess
import time
from typing import Any

import measure
import report
from agent_bench import say
from cli import command
from daemons import base_env
from scene import Scene, forever, secret
from servers import Scratch

# A round has so many starts for each number of fields, and for each of -env and -file.
FIELD_STARTS, OPTION_STARTS = 8, 40
START, FIELDS = "start", "fields"
ENV, FILE = "-env", "-file"
OPTIONS = {ENV: "KEY=login.password", FILE: "KEY={login:my.cnf}"}
COUNTS = (100, 1000, 10000)


def time_command(socket: str, *options: str) -> dict[str, float]:
    """The CPU time is that of exec, the reaper and the program. It includes the removal of the files."""
    words = command(socket, "exec", *options, "--", "date", "+%s.%N")
    began = time.time()
    with subprocess.Popen(words, env=base_env(), stdout=subprocess.PIPE) as process:
        assert process.stdout
        output = process.stdout.read()
        _, status, usage = os.wait4(process.pid, 0)
    if status != 0:
        raise subprocess.CalledProcessError(os.waitstatus_to_exitcode(status), process.args)
    return {"ms": (float(output) - began) * 1e3, "cpu_ms": (usage.ru_utime + usage.ru_stime) * 1e3}


class Bench:
    def __init__(self, scene: Scene) -> None:
        self.socket, self.results = scene.agent.socket, measure.Results()
        self.versions: dict[str, str] = {}
        secrets = {f"fields{count}": {f"field_{i:05}": "x" * 20 for i in range(count)} for count in COUNTS}
        secrets["login"] = {"username": "user", "password": "x" * 20}
        for name, fields in secrets.items():
            data = {"data": fields, "metadata": {"version": 1, "created_time": "", "deletion_time": "", "destroyed": False}}
            scene.vault.script(f"kv2/data/{name}", forever({"body": json.dumps({"request_id": "r", "lease_id": "", "data": data})}))
        scene.start(*(secret(name, f"kv2/data/{name}") for name in secrets))

    def run_round(self) -> None:
        """The sides take turns, and so does their order."""
        order = list(OPTIONS)
        for _ in range(OPTION_STARTS):
            order.reverse()
            for option in order:
                self.results.add(START, option, **time_command(self.socket, option, OPTIONS[option]))
        for _ in range(FIELD_STARTS):
            for count in COUNTS:
                self.results.add(FIELDS, f"{count:,}", **time_command(self.socket, "-env-all", f"fields{count}"))

    def added(self, what: str) -> float:
        pairs = zip(self.results.runs[START, FILE], self.results.runs[START, ENV], strict=True)
        return float(measure.median([with_file[what] - without[what] for with_file, without in pairs]))

    def targets(self) -> list[report.Goal]:
        ratio = self.results.ratio
        growth = [report.Goal(f"-env-all: CPU time for {count:,} fields, of that for {count // 10:,}", "<= 10",
                              ratio(FIELDS, f"{count:,}", f"{count // 10:,}", "cpu_ms"), 1) for count in COUNTS[1:]]
        return [report.Goal("-file: time to the program's start beyond that of -env, ms", "<= 1", self.added("ms"), 2,
                            self.added("cpu_ms")),
                report.Limit("-file: time to the program's start, of that of -env", 1, ratio(START, FILE, ENV, "ms"), 2,
                             ratio(START, FILE, ENV, "cpu_ms")), *growth]

    def text(self) -> str:
        def figures(cell: str) -> list[tuple[str, str, str, int]]:
            return [("Until the program's start", cell, "ms", 2), ("CPU time", cell, "cpu_ms", 2)]

        counts = tuple(f"{count:,}" for count in COUNTS)
        return "\n\n".join([report.goals_table(self.targets(), with_cpu=True),
                            report.comparison("median, ms", self.results, (ENV, FILE), figures(START)),
                            report.comparison("median, ms, by the fields of -env-all", self.results, counts, figures(FIELDS))]) + "\n"


def bench(plan: Any, folder: str) -> Bench:
    del folder
    with contextlib.ExitStack() as stack:
        scratch = Scratch("leasekeeper-bench")
        stack.callback(scratch.remove)
        scene = Scene(scratch)
        stack.callback(scene.close)
        result = Bench(scene)
        say("exec: starts ...")
        for _ in range(plan.rounds):
            result.run_round()
    return result
