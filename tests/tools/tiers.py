"""The three tiers of tests that tests/README.md describes.

    tiers.py test                 make test
    tiers.py ci                   .ci/run
    tiers.py nightly [SUITE...]   .ci/nightly
"""

import os
import signal
import sys
from pathlib import Path

from suites import Runner, Suite

TOP = Path(__file__).resolve().parents[2]
MAKE = "make --no-print-directory"
BUILD = f"{MAKE} -j{len(os.sched_getaffinity(0))}"
INTEGRATION = "tests/integration/run.sh"
# The integration tests that neither make test nor make sanitize runs. make faults repeats the faults on the normal build.
REMAINING = "not quick and not slow and (not fault or no_sanitizer)"
FEWER_WORKERS = f"WORKERS={3 * len(os.sched_getaffinity(0))}"  # beside another suite that starts servers


def target(name: str, minutes: float, settings: str = "") -> Suite:
    return Suite(name, f"{MAKE} {name} {settings}".strip(), minutes)


# A tier is a list of phases, and a phase is a list of lanes that run at the same time. The time limits only end a suite that hangs.
# A suite that waits for servers must not run under nice, because its requests would time out.
TEST = [
    [[Suite("build", f"{BUILD} all sanitized-example", 20, has_no_count=True)]],
    [[Suite("integration", f"{INTEGRATION} -m quick {os.environ.get('PYTEST_ARGS', '')}", 20)],
     [Suite("unit", f"nice {BUILD} unit", 20)]],
]

CI = [
    [[Suite("deps", f"{MAKE} deps", 20, has_no_count=True)],
     [Suite("sanitize-build", f"nice {BUILD} SAN=address,undefined binaries", 20, has_no_count=True)]],
    [[Suite("test", f"UNIT_FULL=1 {MAKE} test", 20)]],
    [[Suite("integration", f"{FEWER_WORKERS} {INTEGRATION} -m '{REMAINING}'", 25), target("test-vault", 20, FEWER_WORKERS),
      target("test-mysql", 20, FEWER_WORKERS),
      # These three share their builds, so they must not run at the same time.
      target("test-java", 15), target("test-go", 20), target("test-pools", 30, f"{FEWER_WORKERS} PYTEST_ARGS=--ci")],
     [target("test-deploy", 40, "PYTEST_ARGS=\"-m 'not nightly'\""),
      Suite("scenarios", f"{MAKE} compat COMPAT_ARGS=--quick", 10),
      Suite("static-build", f"nice {BUILD} static ARCH=amd64", 30, has_no_count=True),
      target("test-static", 20, "PYTEST_ARGS=\"-m 'not nightly'\"")]],
    [[target("sanitize", 30)],
     [Suite("lint", f"nice {MAKE} lint", 20), Suite("clang", f"nice {BUILD} CC=clang binaries", 15, has_no_count=True)]],
]

NIGHTLY = [
    target("proof", 30),
    target("model", 15),
    target("mutants", 60),
    target("fuzz", 45),
    target("analyze", 90),
    target("compat", 15),
    Suite("compat-vault", f"{MAKE} compat VAULT=vault", 15),
    target("faults", 60),
    Suite("slow", f"(command -v go || systemd/apt-install.sh golang-go) && "
                  f"{MAKE} integration PYTEST_ARGS=\"-m 'slow and not fault'\"", 15),
    Suite("vault-all", f"{MAKE} integration VAULT=vault PYTEST_ARGS=\"-m 'not vault and not slow'\"", 30),
    Suite("pools-all", f"{MAKE} test-pools PYTEST_ARGS=--time-limits", 60),
    Suite("pools-mysql", f"{MAKE} test-pools VAULT=vault DB=mysql PYTEST_ARGS='--time-limits --server=mysql'", 45),
    Suite("java-slow", f"{MAKE} test-java PYTEST_ARGS='-m slow'", 15),
    target("sanitize-all", 60, "UNIT_FULL=1"),
    target("sanitize-threads", 20),
    target("coverage", 45),
    target("history", 15),
    target("soak", 30),
    target("test-cluster", 30),
    Suite("test-cluster-real", f"{MAKE} test-cluster VAULT=vault DB=mysql PYTEST_ARGS=\"-m 'vault or mysql'\"", 30),
    target("test-oldest", 30),
    Suite("test-deploy-more", f"{MAKE} test-deploy PYTEST_ARGS='-m nightly'", 60),
    target("static-quick", 30),
    Suite("test-static-more", f"{MAKE} test-static PYTEST_ARGS='-m nightly'", 60),
    target("test-debian13", 100),
    target("test-vm", 30),
    target("test-kubernetes", 45, "SLOW=1"),
    target("test-nomad", 30),
    Suite("bench", f"{MAKE} bench BENCH_QUICK=1", 60, has_no_count=True),
]


def phases_of(arguments: list[str]) -> list[list[list[Suite]]]:
    match arguments:
        case ["test"]:
            return TEST
        case ["ci"]:
            return CI
        case ["nightly", *names]:
            known = {suite.name: suite for suite in NIGHTLY}
            if unknown := [name for name in names if name not in known]:
                raise SystemExit(f"nightly: there is no suite {unknown[0]}; choose from: {' '.join(known)}")
            return [[[known[name] for name in names or known]]]
    raise SystemExit(__doc__)


def main() -> int:
    phases = phases_of(sys.argv[1:])
    os.chdir(TOP)
    runner = Runner(Path("build/test-logs", sys.argv[1]))
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, runner.stop)
    for lanes in phases:
        runner.run(*lanes)
        if any(result.failed for result in runner.results if result.suite.name in ("deps", "build")):
            break
    return runner.report()


if __name__ == "__main__":
    sys.exit(main())
