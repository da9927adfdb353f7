"""The last commit on the next release, Debian 13: newer compilers, libraries, linters, servers, browser and Python.

Only `make test-debian13` runs this file.
"""

import os
import re

from box import INSTALL, TOP
from release import run_in_clone

LOG_DIR = os.path.join(TOP, "build", "test-logs", "debian13")
# make test comes first, so that it has only the packages that it installs itself.
COMMANDS = ["make test", "make deps", "make lint", 'make -j"$(nproc)" CC=clang BUILD=build/clang binaries', "make integration"]


def test_a_fresh_clone_passes_its_tests_on_debian_13():
    command = " && ".join([f"{INSTALL} make >/dev/null 2>&1", *COMMANDS])
    code, said = run_in_clone("trixie", command, LOG_DIR, "build/test-logs", f"leasekeeper-debian13-{os.getpid()}")
    counts = re.fullmatch(r"(\d+) passed, (\d+) failed(, \d+ skipped)?", said.rsplit("\n", 1)[-1])
    failures = "\n".join(re.findall(r"^(?:FAILED |ERROR |E   ).*", said, re.MULTILINE))
    assert counts and code == 0, f"{LOG_DIR}/log:\n{failures or said[-8000:]}"
    assert int(counts[1]) > 0 and int(counts[2]) == 0
