"""leasekeeperd as a replacement for HashiCorp's image: its size, and `vault agent -config=...` with either program.

The image's size is that of leasekeeper/agent in the Docker Engine (make images). The programs run outside containers, because
starting a container costs both the same. The static build (make static) is measured as well, if there is one.
"""

import os
import platform
import subprocess
import time

import agent_bench
import measure
import report
from programs import bao_program
from servers import TOP

OURS, THEIRS = agent_bench.OURS, agent_bench.THEIRS
STATIC = f"{OURS}, static"
STATIC_PROGRAM = os.path.join(TOP, "build", "static", {"aarch64": "arm64"}.get(platform.machine(), "amd64"), "leasekeeperd")
JOB = agent_bench.Job("a database lease and a KV secret", 1, 1)


def image_bytes():
    """Return the unpacked size of the agent's image, or None if no Docker Engine has it."""
    with open(os.path.join(TOP, "compose", ".env"), encoding="utf-8") as f:
        tag = next(line.split("=")[1].strip() for line in f if line.startswith("LEASEKEEPER_TAG="))
    try:
        return int(subprocess.run(["docker", "image", "inspect", "--format={{.Size}}", f"localhost/leasekeeper/agent:{tag}"],
                                  check=True, capture_output=True, text=True).stdout)
    except (OSError, subprocess.CalledProcessError):
        return None


class Theirs(agent_bench.Theirs):
    """The reference agent with two templates and no listener, as the injector configures a sidecar."""

    def head(self):
        return ""

    def run(self):
        began = time.monotonic()
        self.launch()
        while not self.files() and self.process.running() and time.monotonic() < began + 30:
            time.sleep(0.001)
        first_file_s = time.monotonic() - began
        self.process.wait_for("both files", lambda: len(self.files()) == JOB.count)
        measure.wait_until_idle([self.process.pid])
        return {"first_file_s": first_file_s, **self.footprint()}

    def files(self):
        return [name for name, _ in JOB.secrets() if os.path.exists(os.path.join(self.out, name))]


class Ours(Theirs):
    """leasekeeperd with the same file and arguments."""

    program = ""


class Static(Ours):
    @property
    def program(self) -> str:
        return str(self.ground.scratch.program(STATIC_PROGRAM, self.ground.scratch.ids.agent, "static-leasekeeperd"))


class Bench(agent_bench.Bench):
    def __init__(self, plan, folder):
        super().__init__(plan, folder)
        self.sizes = {OURS: image_bytes(), THEIRS: os.path.getsize(bao_program())}
        self.kinds = [(OURS, Ours), (THEIRS, Theirs)]
        if os.path.exists(STATIC_PROGRAM):
            self.sizes[STATIC] = os.path.getsize(STATIC_PROGRAM)
            self.kinds.insert(1, (STATIC, Static))

    def run(self):
        self.ground = agent_bench.Ground(JOB.kv, JOB.leases)
        try:
            self.versions[self.ground.bao.title] = self.ground.bao.vault().read("sys/health")["version"]
            self.noise = measure.noise()
            for _ in range(self.plan.rounds):
                for who, kind in self.kinds:
                    self.one(JOB, who, kind)
        finally:
            self.ground.stop()

    def text(self):
        columns = (("first_file_s", 3), ("memory_mb", 1), ("peak_mb", 1), ("anonymous_mb", 1))
        rows = [[who, report.number(self.sizes[who] and self.sizes[who] / 1e6, 1),
                 *(self._cell(JOB.label, who, what, digits) for what, digits in columns)]
                for who, _ in self.kinds]
        table = report.table([JOB.label, "image or binary, MB", "first file s", "memory MB", "peak MB", "anonymous MB"], rows)
        missing = [] if self.sizes[OURS] else ["The image was not measured: start Docker and run `make images`."]
        if STATIC not in self.sizes:
            missing.append("The static build was not measured: run `make static`.")
        return "\n\n".join([report.goals_table(self.targets()), table, *missing, self.remarks()]) + "\n"

    def targets(self):
        size = self.sizes[OURS] and self.sizes[OURS] / self.sizes[THEIRS]
        static, theirs = (self.results.value(JOB.label, who, "first_file_s") for who in (STATIC, THEIRS))
        return [report.Goal(f"image size, of {THEIRS}'s binary", "<= 0.1", size, 3),
                report.Goal(f"start to first file, of {THEIRS}'s", "<= 0.2", self.ratio(JOB.label, "first_file_s"), 3),
                report.Goal(f"static build: start to first file, of {THEIRS}'s", "<= 0.2", static and static / theirs, 3)]


def bench(plan, folder):
    """Return the Bench after its run."""
    one = Bench(plan, folder)
    one.run()
    return one
