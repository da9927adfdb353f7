"""The start and stop of a program under `leasekeeper exec`, beside the previous release and beside no supervisor at all.

These timings belong to the part `commands`.
"""

import os
import signal
import subprocess
import time
from typing import Any

import measure
import previous
import report
from cli import command
from daemons import base_env


OURS, DIRECT = "leasekeeper exec", "direct"
REPEATS = 10
SHORT, ONE = "A short program", "One process"
# A script, and how many lines it prints until all of its processes exist. They share its output, which ends with the last of them.
TREES = {ONE: ("echo; exec sleep 600", 1),
         "1,000 children": ("for i in $(seq 1000); do sleep 600 & done; echo; wait", 1),
         "1,000 processes in 10 levels": ("""
             branch() { if [ "$1" -gt 1 ]; then branch $(($1 - 1)) & else echo; fi; exec sleep 600; }
             for i in $(seq 100); do branch 10 & done; wait""", 100)}


def time_short_program(words: list[str]) -> dict[str, float]:
    began = time.time()
    started = float(subprocess.check_output([*words, "date", "+%s.%N"], env=base_env()))
    return {"start_ms": (started - began) * 1e3, "total_ms": (time.time() - began) * 1e3}


def time_stop(words: list[str], script: str, lines: int) -> dict[str, float]:
    """Without a supervisor, the signal goes to the script's whole process group, which is the least that a stop can cost."""
    with subprocess.Popen([*words, "sh", "-c", script], env=base_env(), stdout=subprocess.PIPE, start_new_session=True) as process:
        assert process.stdout
        try:
            if not all(process.stdout.readline() for _ in range(lines)):
                raise subprocess.CalledProcessError(process.wait(), process.args)
            measure.wait_until_idle(measure.family(process.pid))
        finally:
            began = time.monotonic()
            (os.kill if words else os.killpg)(process.pid, signal.SIGTERM)
        process.stdout.read()
    return {"stop_ms": (time.monotonic() - began) * 1e3}


def run(plan: Any, folder: str, socket: str, results: measure.Results) -> None:
    """The agent on that socket serves the secret "fixed"."""
    ours = command(socket, "exec", "-env", "KEY=fixed.key", "--")
    order = [(OURS, ours), (previous.VERSION, [previous.program("leasekeeper", folder), *ours[1:]]), (DIRECT, [])]
    for _ in range(plan.rounds):
        order.reverse()
        repeats = 1 if plan.quick else REPEATS
        for who, words in order * repeats:
            results.add(SHORT, who, **time_short_program(words))
        for tree, (script, lines) in TREES.items():
            for who, words in order * (repeats if tree == ONE else 1):
                results.add(tree, who, **time_stop(words, script, lines))


def text(results: measure.Results) -> str:
    figures = [(f"{SHORT}: until its start", SHORT, "start_ms", 2), (f"{SHORT}: until the command's exit", SHORT, "total_ms", 2),
               *((f"{tree}: from SIGTERM until all have exited", tree, "stop_ms", 2) for tree in TREES)]
    ratios = [[title, *(report.number(results.ratio(cell, OURS, other, what), 2) for other in (previous.VERSION, DIRECT))]
              for title, cell, what, _ in figures]
    return "\n\n".join([report.comparison("median, ms", results, (OURS, previous.VERSION, DIRECT), figures),
                        report.table([f"{OURS} divided by", previous.VERSION, DIRECT], ratios)])
