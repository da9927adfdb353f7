"""Runs the pinned Go toolchain for the tests, the conformance suite and the benchmark."""

import os
import subprocess
from pathlib import Path

TOP = Path(__file__).resolve().parents[3]
LIBRARY = TOP / "common" / "client" / "go"
PROGRAMS = TOP / "tests" / "clients" / "go"
DRIVER = TOP / "build" / "go" / "driver"
# Compiling the standard library and pgx is most of the cost in a fresh clone. All tests use these flags, so that it
# happens only once, and without the time that optimising takes.
TEST_BUILD = {"CGO_ENABLED": "1", "GOFLAGS": "-race '-gcflags=all=-N -l -dwarf=false' -ldflags=-w"}


def go(directory: Path, *arguments: str, env: dict[str, str] = TEST_BUILD) -> str:
    """Run tests/lib/install/go.sh, and return its standard output."""
    result = subprocess.run([str(TOP / "tests/lib/install/go.sh"), *arguments], cwd=directory, env={**os.environ, **env},
                            capture_output=True, text=True, check=False)
    if result.returncode:
        raise RuntimeError(f"go.sh {' '.join(arguments)} failed in {directory}:\n{result.stdout}{result.stderr}")
    return result.stdout
