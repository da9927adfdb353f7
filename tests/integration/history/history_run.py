"""make history, make soak: what both do around their own part."""

import os
import random
import subprocess
import traceback

from stand import TOP, Pair, Stand
from servers import Failed, Scratch
import oracle

OUT = os.path.join(TOP, "build", "history")


def say(line):
    print(line, flush=True)


def setting(name, otherwise):
    return int(os.environ.get(name) or otherwise)


def judge(history, name):
    """Has the checker look at a history. Return: what is wrong."""
    path = os.path.join(OUT, name + ".jsonl")
    history.save(path)
    run = subprocess.run([os.path.join(OUT, "checker"), path], capture_output=True, text=True, check=False)
    *faults, summary = (run.stdout + run.stderr).splitlines()
    say(f"{summary}; {history.count('unknown')} writes were in doubt, {history.count('nothing')} refused")
    if run.returncode:
        faults.append(f"the history is {path}")
    return faults if run.returncode else []


def ask_oracle(stand):
    """What must hold after any test. Return: what is wrong."""
    try:
        oracle.check(stand, fault=True, recovers=True)
        return []
    except (AssertionError, Failed) as e:
        return [f"{e}"]


def run(name, again, play):
    """play(stand, seed): gives what is wrong, line by line. Return: the exit code."""
    seed = os.environ.get("SEED") or str(random.SystemRandom().randrange(1 << 31))
    again = f"make {name} SEED={seed}{again}"
    say(f"{name}: {again}")
    scratch, faults = Scratch(f"leasekeeper-{name}"), ["it was ended"]
    try:
        pair = Pair(scratch)
        stand = Stand(scratch, pair, os.path.join(TOP, "build", "test-logs"))
        try:
            faults = play(stand, seed)
        except Exception:  # told like any other fault, with logs and seed
            faults = [traceback.format_exc()]
        finally:
            faults += [f"a daemon ended with {code}" for code in stand.stop() if code]
            if faults:
                say("\n".join(faults[:20]))
                say(f"logs: {stand.keep_logs(name)}; again: {again}")
            pair.stop()
    finally:
        scratch.remove()
    say(f"{int(not faults)} passed, {int(bool(faults))} failed")
    return 1 if faults else 0
