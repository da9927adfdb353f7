"""The instructions that leasekeeperd executes, beside those of the previous release. Other load on the machine hardly affects them.

Callgrind counts them, because most virtual machines have no hardware counters. It counts only the main process, and not the kernel.
Each count's profile is kept in build/bench/callgrind, for callgrind_annotate.
"""

import contextlib
import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import agent_bench
import delivery_bench
import measure
import peers
import previous
import report
import template_bench
from agent_bench import OURS, Job, say
from daemons import UnixConnection
from servers import Failed

THEIRS = f"{OURS} {previous.VERSION}"
TIMEOUT_SECONDS = 900
READS = 1000
START = "start with templates"
GOALS = {"reload": previous.NO_WORSE, "status": previous.NO_WORSE, "metrics": previous.NO_WORSE,
         "cached read": previous.NO_WORSE, "proxied read": previous.NO_WORSE, START: "<= 1.05"}


class FlatJob(Job):
    """Secrets in KV version 1, as in the agent part."""

    def secrets(self) -> list[tuple[str, str]]:
        return [(f"s{i}", f"flat/s{i}") for i in range(self.kv)]


class Counted(agent_bench.Ours):
    """An agent under Callgrind that writes each secret to a file. It starts without instrumentation, which is much faster."""

    counts_start = False

    def __init__(self, ground: Any, job: Job, program: str):
        self.program = program
        super().__init__(ground, job, 0, user=os.geteuid())  # Valgrind ignores a vgdb of another user.
        self.vgdb_prefix = f"--vgdb-prefix={self.agent.run_dir}/vgdb"
        self.agent.prefix = [*self.agent.prefix, "valgrind", "--quiet", "--tool=callgrind", self.vgdb_prefix,
                             f"--instr-atstart={'yes' if self.counts_start else 'no'}",
                             f"--callgrind-out-file={self.agent.run_dir}/callgrind.%p"]

    def block(self, name: str, path: str) -> str:
        """A refresh must not fall into a count, however slow the machine is."""
        return str(super().block(name, path).replace("allow {", 'refresh = "24h"  allow {'))

    def control(self, *command: str) -> None:
        subprocess.run(["vgdb", f"--pid={self.process.pid}", self.vgdb_prefix, *command], capture_output=True, check=True, timeout=60)

    def wait_until_idle(self) -> None:
        """On a busy machine, a process that gets no CPU time may still have work to do, so it must also be asleep."""
        def is_idle() -> bool:
            measure.wait_until_idle([self.process.pid])
            return "\nState:\tS" in Path(f"/proc/{self.process.pid}/status").read_text()

        self.process.wait_for("the agent to be idle", is_idle, TIMEOUT_SECONDS)

    def send(self, method: str, path: str, times: int = 1) -> None:
        with contextlib.closing(UnixConnection(self.socket, TIMEOUT_SECONDS)) as connection:
            for _ in range(times):
                connection.request(method, path)
                response = connection.getresponse()
                text = response.read()
                if response.status != 200:
                    raise Failed(f"{method} {path} was refused with status {response.status}: {text[:200]!r}")

    def count(self, profile: Path, method: str, path: str, times: int) -> int:
        """Return the instructions of the requests, including any work that the agent postpones."""
        self.wait_until_idle()
        self.control("zero")
        self.send(method, path, times)
        return self.dump(profile)

    def dump(self, profile: Path) -> int:
        """Wait until the agent is idle, and return its instructions since the start or the last reset."""
        self.wait_until_idle()
        self.control("dump")
        (dump,) = Path(self.agent.run_dir).glob(f"callgrind.{self.process.pid}.*")
        shutil.move(dump, profile)
        (total,) = re.findall(r"^totals: (\d+)$", profile.read_text(), re.MULTILINE)
        if not int(total):
            raise Failed(f"Callgrind counted no instructions; see {profile}")
        return int(total)


class CountedProxy(Counted):
    mode = "proxy"

    def head(self) -> str:
        return f'api_proxy {{ use_auto_auth_token = "force" }}\nlistener "unix" {{ address = "{self.socket}"  tls_disable = true }}\n'


class CountedTemplates(Counted):
    """The agent of the templates part, counted from its first instruction."""

    counts_start = True

    def block(self, name: str, path: str) -> str:
        return str(template_bench.template(f"{self.out}/{name}", path))


class Bench:
    def __init__(self, plan: Any, folder: str):
        count = 200 if plan.quick else 10000
        self.folder, self.job = folder, FlatJob(f"{count:,} KV secrets", count, 0)
        self.templates = Job(f"{count // 10:,} templates", count // 10, 0)
        self.results = measure.Results()
        self.versions: dict[str, str] = {}

    @contextlib.contextmanager
    def instrumented(self, agent: Counted) -> Iterator[Counted]:
        agent.launch()
        try:
            agent.process.wait_for("the agent to be ready", agent.published, TIMEOUT_SECONDS)
            agent.control("instrumentation", "on")
            yield agent
            agent.control("instrumentation", "off")
        finally:
            agent.stop()

    def count(self, cell: str, who: str, agent: Counted, request: str, times: int = 1) -> None:
        say(f"{who}: {cell} ...")
        method, path = request.split()
        self.record(cell, who, agent.count(self.profile(cell, who), method, path, times) / times)

    def profile(self, cell: str, who: str) -> Path:
        path = Path(self.folder, "callgrind", f"{who} {cell}.out".replace(" ", "-"))
        path.parent.mkdir(exist_ok=True)
        return path

    def record(self, cell: str, who: str, instructions: float) -> None:
        self.results.add(cell, who, thousands=instructions / 1e3, millions=instructions / 1e6)

    def run(self) -> None:
        peers.need("valgrind")
        if os.geteuid():
            raise peers.Missing("counting instructions needs root, because only root can attach to the agent")
        programs = {OURS: "", THEIRS: previous.program(OURS, self.folder)}
        ground = delivery_bench.Ground()
        try:
            say("starting the server, writing the secrets ...")
            ground.start(self.templates.count, ())
            ground.write_many(self.job.count, lambda i: (f"flat/s{i}", agent_bench.kv_fields(i)))
            self.versions = {**ground.versions(), "Callgrind": peers.run("valgrind", "--version")}
            for who, program in programs.items():
                say(f"{who}: {START} ...")
                with self.instrumented(CountedTemplates(ground, self.templates, program)) as agent:
                    self.record(START, who, agent.dump(self.profile(START, who)))
                with self.instrumented(Counted(ground, self.job, program)) as agent:
                    self.count("status", who, agent, "GET /agent/v1/status")
                    self.count("metrics", who, agent, "GET /agent/v1/metrics")
                    self.count("cached read", who, agent, "GET /agent/v1/secrets/s0", READS)
                    self.count("reload", who, agent, "POST /agent/v1/reload")
                with self.instrumented(CountedProxy(ground, Job("proxy", 0, 0), program)) as proxy:
                    proxy.send("GET", "/v1/flat/s0")  # The first request also looks up the mount.
                    self.count("proxied read", who, proxy, "GET /v1/flat/s0", READS)
        finally:
            ground.stop()

    def targets(self) -> list[report.Goal]:
        return [report.Goal(f"{cell}: instructions, of {previous.VERSION}'s", wanted,
                            self.results.ratio(cell, OURS, THEIRS, "thousands"), 3) for cell, wanted in GOALS.items()]

    def text(self) -> str:
        figures = [*((f"{cell.capitalize()}, millions", cell, "millions", 1) for cell in (START, "reload", "status", "metrics")),
                   *((f"{cell.capitalize()}, thousands", cell, "thousands", 1) for cell in ("cached read", "proxied read"))]
        return "\n\n".join([report.goals_table(self.targets()),
                            report.comparison("instructions", self.results, (OURS, THEIRS), figures),
                            f"The start has {self.templates.label}. Otherwise the agent has {self.job.label}, and the proxy has none. "
                            f"Versions: {self.versions}.\n"])


def bench(plan: Any, folder: str) -> Bench:
    done = Bench(plan, folder)
    done.run()
    return done
