"""Repeats make test, in turn on the idle machine and beside one busy loop for each core, and names each test that ever failed.

REPEAT_ROUNDS is the number of runs of each kind (5). Each run counts as one test.
"""

import contextlib
import os
import re
import shutil
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

FAILED_TEST = re.compile(r"^(?:FAILED|ERROR) (.+?)(?: - .*)?$", re.M)


@contextlib.contextmanager
def busy_loops(count: int) -> Iterator[None]:
    loops = [subprocess.Popen(["setpriv", "--pdeathsig", "KILL", "sh", "-c", "while :; do :; done"]) for _ in range(count)]
    try:
        yield
    finally:
        for loop in loops:
            loop.kill()
            loop.wait()


def repeat(command: list[str], rounds: int, logs: Path, kept: Path) -> int:
    """The command writes its logs to `logs`. Those of a failed run are copied below `kept`."""
    failures = defaultdict(list)
    runs = [(f"{kind}-{number + 1}", loops) for number in range(rounds)
            for kind, loops in (("idle", 0), ("busy", len(os.sched_getaffinity(0))))]
    shutil.rmtree(kept, ignore_errors=True)
    for name, loops in runs:
        shutil.rmtree(logs, ignore_errors=True)
        logs.mkdir(parents=True)
        with busy_loops(loops), (logs / "output.log").open("w") as output:
            began = time.monotonic()
            status = subprocess.run(command, stdout=output, stderr=output, check=False).returncode
        print(f"  {'FAIL' if status else 'ok':4}  {name} ({time.monotonic() - began:.0f} s)", flush=True)
        if status:
            shutil.copytree(logs, kept / name)
            tests = {test for log in logs.glob("*.log") for test in FAILED_TEST.findall(log.read_text(errors="replace"))}
            for test in tests or [" ".join(command)]:
                failures[test].append(name)
    for test, names in sorted(failures.items()):
        print(f"FAILED {test} - in {', '.join(names)}; see {kept}")
    failed = len({name for names in failures.values() for name in names})
    print(f"{len(runs) - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(repeat(["make", "test"], int(os.environ.get("REPEAT_ROUNDS") or 5), Path("build/test-logs/test"),
                    Path("build/test-logs/repeat")))
