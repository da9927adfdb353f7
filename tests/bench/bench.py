"""make bench: notesd beside what others would write, and leasekeeperd beside the reference agent, on this machine, in one run.

bench.py [app] [agent] [templates] [certificates] [fetch] [delivery] [consumers] [newcomers] [rotation] [proxy] [python] [java]
         [go] [restarts] [recovery] [relay] [image] [previous] [instructions] [wait] [cost] [commands] [leases] [reload]
         [latency] [exec]
                           runs these parts, or all if none is named
BENCH_QUICK=1              one short round: to see that it works, not to believe the figures
BENCH_ROUNDS=5 BENCH_SECONDS=3    what they say; the proxy's throughput has at least
                           that many rounds, each of 10 s
BENCH_MINUTES=15           the most time for a part that adds rounds until its ratios are precise
BENCH_RELEASE=1.4.0        compares with that release instead of the previous one
VAULT=vault|PATH           runs Vault, with `vault agent` as the reference
DB=mysql|PATH              runs MySQL; without the app part, whose peer uses MariaDB's INSERT ... RETURNING

Each part appends its measurements to build/bench/PART.jsonl as it takes them. When it ends, it prints its tables and writes
PART.md and PART.json. A part that fails does not stop the others. goals.md has the goals of all parts of the run.
The parts `previous`, `instructions`, `certificates`, `reload` and `latency` run the previous release beside this checkout. Figures of
different runs are never compared, because a machine's speed changes too much between them. A missed goal does not fail the run.
"""

import dataclasses
import functools
import os
import platform
import resource
import sys
import time
import traceback

from servers import TOP, Failed
from programs import is_mysql
import agent_bench
import app_bench
import certificate_bench
import command_bench
import consumer_bench
import cost_bench
import delivery_bench
import exec_bench
import fetch_bench
import go_bench
import growth_bench
import image_bench
import instruction_bench
import java_bench
import latency_bench
import measure
import old_lease_bench
import peers
import previous_bench
import proxy_bench
import python_bench
import recovery_bench
import relay_bench
import reload_bench
import report
import restart_bench
import template_bench
import wait_bench

FOLDER = os.path.join(TOP, "build", "bench")


@dataclasses.dataclass
class Plan:
    """How much of all is done."""

    rounds: int = 5
    seconds: int = 3
    # The throughput of the proxy varies so much that its rounds are longer, and it adds rounds up to a time limit.
    long_seconds: int = 10
    part_limit_seconds: int = 15 * 60
    rotation_seconds: int = 15
    million_requests: int = 1_000_000
    million_rotations: int = 100
    quick: bool = False


def plan():
    quick = os.environ.get("BENCH_QUICK") == "1"
    trial = Plan(rounds=1, seconds=1, long_seconds=1, part_limit_seconds=0, rotation_seconds=4, million_requests=0, quick=True)
    made = trial if quick else Plan()
    for name in ("rounds", "seconds"):
        text = os.environ.get(f"BENCH_{name.upper()}")
        if text:
            setattr(made, name, max(1, int(text)))
    if minutes := os.environ.get("BENCH_MINUTES"):
        made.part_limit_seconds = 60 * int(minutes)
    return made


def machine():
    with open("/proc/cpuinfo", encoding="utf-8") as f:
        model = next((line.split(":")[1].strip() for line in f if line.startswith("model name")), "unknown processor")
    return f"{os.cpu_count()} cores, {model}, Linux {platform.release()}"


def app(a_plan):
    """Return: the text for people, and the goals."""
    done = app_bench.bench(a_plan, FOLDER)
    made = report.AppReport(done)
    text = f"{machine()}. {time.strftime('%Y-%m-%d %H:%M UTC', time.gmtime())}.\n\n{made.text()}"
    report.write(FOLDER, "app.md", text)
    report.write_json(FOLDER, "app.json", machine=machine(), versions=done.versions, skipped=done.skipped,
                      results=done.results.as_list())
    return text, made.targets()


def measure_part(name, module, a_plan):
    done = module.bench(a_plan, FOLDER)
    text = f"{machine()}. {time.strftime('%Y-%m-%d %H:%M UTC', time.gmtime())}.\n\n{done.text()}"
    report.write(FOLDER, f"{name}.md", text)
    report.write_json(FOLDER, f"{name}.json", machine=machine(), versions=done.versions, results=done.results.as_list())
    return text, done.targets()


MODULES = {"agent": agent_bench, "templates": template_bench, "certificates": certificate_bench, "fetch": fetch_bench,
           "delivery": delivery_bench, "consumers": consumer_bench, "newcomers": growth_bench.NEWCOMERS,
           "rotation": growth_bench.ROTATION, "proxy": proxy_bench, "python": python_bench, "java": java_bench, "go": go_bench,
           "restarts": restart_bench, "recovery": recovery_bench, "relay": relay_bench, "image": image_bench,
           "previous": previous_bench, "instructions": instruction_bench, "wait": wait_bench.PART, "cost": cost_bench.PART,
           "commands": command_bench, "leases": old_lease_bench.PART, "reload": reload_bench.PART, "latency": latency_bench,
           "exec": exec_bench}
PARTS = {"app": app, **{name: functools.partial(measure_part, name, module) for name, module in MODULES.items()}}


def run_parts(names: list[str]) -> int:
    goals, failures = [], []
    for name in names:
        began = time.monotonic()
        try:
            with open(os.path.join(FOLDER, f"{name}.jsonl"), "w", encoding="utf-8") as measure.Results.journal:
                text, targets = PARTS[name](plan())
        except Exception as error:
            if not isinstance(error, (Failed, peers.Missing)):
                traceback.print_exc()
            failures.append(f"bench: the {name} part failed: {error}")
            print(failures[-1], file=sys.stderr)
            continue
        print(f"\n{text}\nThe {name} part took {time.monotonic() - began:.0f} s.\n", flush=True)
        goals += targets
        report.write(FOLDER, "goals.md", report.goals_table(goals) + "\n")
    print("\n".join([report.goals_table(goals), "", *failures, f"written to {os.path.relpath(FOLDER)}"]))
    return 1 if failures else 0


def main():
    wanted = sys.argv[1:] or list(PARTS)
    if not set(wanted) <= set(PARTS):
        print(__doc__, file=sys.stderr)
        return 2
    if is_mysql() and "app" in wanted:
        print("bench: the app part needs MariaDB, because its peer uses INSERT ... RETURNING; it is left out", file=sys.stderr)
        wanted.remove("app")
        if not wanted:
            return 2
    os.makedirs(FOLDER, exist_ok=True)
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    try:
        return run_parts(wanted)
    except KeyboardInterrupt:
        return 130


if __name__ == "__main__":
    sys.exit(main())
