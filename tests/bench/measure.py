"""What is measured and how: CPU and memory of a process and its children, runs of wrk and of our own generator, medians."""

import contextlib
import json
import os
import re
import shutil
import statistics
import subprocess
import time
from pathlib import Path

HERE = os.path.dirname(os.path.abspath(__file__))
TEXT = "A note of sixty characters, as most of them are: short ones."


def family(pid):
    """Return: a process and all that it started, by id."""
    children = {}
    for name in os.listdir("/proc"):
        if name.isdigit():
            try:
                with open(f"/proc/{name}/stat", encoding="utf-8") as f:
                    parent = int(f.read().rpartition(")")[2].split()[1])
            except OSError:
                continue
            children.setdefault(parent, []).append(int(name))
    found, waiting = [], [pid]
    while waiting:
        one = waiting.pop()
        found.append(one)
        waiting += children.get(one, [])
    return found


def cpu_seconds(pids):
    """Read the processes' CPU clocks (see clock_getcpuclockid(3)), because the ticks in /proc are too coarse for a small job."""
    return sum(time.clock_gettime(~pid << 3 | 2) for pid in pids)


def wait_until_idle(pids: list[int]) -> None:
    """Give up after two seconds, because a large `vault agent` is never idle."""
    for _ in range(20):
        before = cpu_seconds(pids)
        time.sleep(0.1)
        if cpu_seconds(pids) - before < 0.001:
            return


def status_kib(pids: list[int], key: str) -> int:
    """Add up a field of /proc/PID/status. Unlike memory_kib(), this does not slow the process down."""
    return sum(int(kib) for pid in pids for kib in re.findall(rf"^{key}:\s+(\d+)", Path(f"/proc/{pid}/status").read_text(), re.M))


def footprint(pid: int, state_directory: str) -> dict[str, float]:
    """Return the memory of a process and its helpers. Each figure includes the tmpfs pages of the saved state."""
    pids, state = family(pid), 0
    for path in Path(state_directory).rglob("*"):
        with contextlib.suppress(FileNotFoundError):  # a temporary file
            state += path.lstat().st_blocks // 2
    fields = {"memory_mb": "VmRSS", "anonymous_mb": "RssAnon", "peak_mb": "VmHWM"}
    return {"state_mb": mb(state), **{name: mb(status_kib(pids, key) + state) for name, key in fields.items()}}


def socket_mb(condition: str) -> float:
    """Return the kernel memory of the TCP sockets that match a filter of ss(8): both queues, and what is reserved for them."""
    listing = subprocess.check_output(["ss", "-tmnH", condition], text=True)
    return sum(int(size) for fields in re.findall(r"skmem:\(r(\d+),.*?,f(\d+),w(\d+),", listing) for size in fields) / 1e6


def memory_kib(pids):
    """Return: {"Rss", "Pss", "Private_Dirty"} in KiB, added up."""
    total = {"Rss": 0, "Pss": 0, "Private_Dirty": 0}
    for pid in pids:
        with open(f"/proc/{pid}/smaps_rollup", encoding="utf-8") as f:
            for line in f:
                key = line.split(":")[0]
                if key in total:
                    total[key] += int(line.split()[1])
    return total


def mb(kib: float) -> float:
    """All sizes are reported in MB, which is 1,000,000 bytes."""
    return kib * 1024 / 1e6


def switches(pids):
    """Return: how often any thread of these went to sleep of its own will, and so woke up, since it began."""
    total = 0
    for pid in pids:
        for thread in os.listdir(f"/proc/{pid}/task"):
            try:
                with open(f"/proc/{pid}/task/{thread}/status", encoding="utf-8") as f:
                    total += sum(int(line.split()[1]) for line in f if line.startswith("voluntary_ctxt"))
            except OSError:
                continue  # the thread ended
    return total


def cpu_busy():
    """Return: (busy, all) ticks of the machine since it began."""
    with open("/proc/stat", encoding="utf-8") as f:
        words = [int(w) for w in f.readline().split()[1:9]]
    return sum(words) - words[3] - words[4], sum(words)


def noise(seconds=2.0):
    """Return: the share of the machine that others use while we do nothing."""
    before = cpu_busy()
    time.sleep(seconds)
    after = cpu_busy()
    return (after[0] - before[0]) / max(1, after[1] - before[1])


def wrk(url, mode, connections, seconds):
    """A closed loop: each connection sends when it is answered. Return: what wrk.lua prints."""
    run = subprocess.run(["wrk", "-t1", f"-c{connections}", f"-d{seconds}s", "--timeout", "10s", "-s",
                          os.path.join(HERE, "wrk.lua"), url + "/api/v1/notes?limit=20", "--", mode, TEXT],
                         capture_output=True, text=True, check=True)
    line = next(line for line in run.stdout.splitlines() if line.startswith("JSON "))
    return json.loads(line[5:])


def load(program, *words, before=()):
    """Our own generator. Return: what it prints."""
    run = subprocess.run([*before, program, *map(str, words)], capture_output=True, text=True, check=True)
    return json.loads(run.stdout)


class SystemCalls:
    """Counts system calls with perf. strace would slow a program down so much that it handles more events per call."""

    EVENT = "raw_syscalls:sys_enter"

    def __init__(self, folder: str) -> None:
        self.file = Path(folder, "perf.csv")
        self.are_countable = bool(shutil.which("perf")) and subprocess.run([*self.command(), "true"], check=False).returncode == 0
        self.remark = "" if self.are_countable else " System calls were not counted; install perf and run as root."

    def command(self, pids: list[int] | None = None) -> list[str]:
        """Return the prefix of a command. It counts the command's calls, or those that `pids` make while the command runs."""
        attach = ["-p", ",".join(map(str, pids))] if pids else []
        return ["perf", "stat", "-x,", "-o", str(self.file), "-e", self.EVENT, *attach, "--"]

    def read(self) -> int:
        (line,) = (line for line in self.file.read_text().splitlines() if self.EVENT in line)
        return int(line.split(",")[0])


class Cost:
    """CPU of some processes over a while."""

    def __init__(self, **groups):
        self._groups = groups
        self._before = {name: cpu_seconds(pids) for name, pids in groups.items()}

    def per(self, count):
        """Return: {"NAME_us": CPU microseconds for one of count}."""
        return {f"{name}_us": (cpu_seconds(pids) - self._before[name]) * 1e6 / max(1, count)
                for name, pids in self._groups.items()}


def median(values):
    values = [v for v in values if v is not None]
    return statistics.median(values) if values else None


class Results:
    """All single measurements, by (cell, who)."""

    journal = None  # An open file that gets each measurement at once, so that a failure loses none.

    def __init__(self):
        self.runs = {}

    def add(self, cell, who, **values):
        self.runs.setdefault((cell, who), []).append(values)
        if self.journal:
            print(json.dumps({"cell": cell, "who": who, **values}), file=self.journal, flush=True)

    def value(self, cell, who, what):
        """Return: the median over the rounds; None where it was not measured."""
        return median([run.get(what) for run in self.runs.get((cell, who), [])])

    def ratios(self, cell: str, who: str, other: str, what: str) -> list[float]:
        rounds = zip(self.runs.get((cell, who), []), self.runs.get((cell, other), []), strict=True)
        return [ours[what] / theirs[what] for ours, theirs in rounds if ours.get(what) is not None and theirs.get(what)]

    def ratio(self, cell: str, who: str, other: str, what: str) -> float | None:
        """Return the median of the rounds' ratios, because the machine's speed changes between rounds."""
        return median(self.ratios(cell, who, other, what))

    def as_list(self):
        return [{"cell": cell, "who": who, "runs": runs} for (cell, who), runs in self.runs.items()]
