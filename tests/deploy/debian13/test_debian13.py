"""The last commit on the next release, Debian 13: newer compilers, libraries, linters, servers, browser and Python.

Only `make test-debian13` runs this file.
"""

import os

from box import INSTALL, TOP
from release import run_in_clone
from suites import FAILURE

LOG_DIR = os.path.join(TOP, "build", "test-logs", "debian13")
# make test comes first, so that it has only the packages that it installs itself.
COMMANDS = ["make test WERROR=-Werror", "make integration PYTEST_ARGS=\"-m 'not quick'\"", "make lint",
            "WERROR=-Werror tests/run.py clang-build"]


def test_a_fresh_clone_passes_its_tests_on_debian_13():
    # Each command runs even if an earlier one failed, so that one run shows every failure. A suite that runs no test fails.
    script = "".join(f"{command} || status=1; " for command in COMMANDS)
    code, said = run_in_clone("trixie", f"{INSTALL} make >/dev/null && {{ status=0; {script}exit $status; }}", LOG_DIR,
                              "build/test-logs", f"leasekeeper-debian13-{os.getpid()}")
    assert code == 0, f"{LOG_DIR}/log:\n" + ("\n".join(FAILURE.findall(said)) or said[-8000:])
