"""The previous release of tests/lib/install/releases.py, built for the comparisons with this checkout."""

import os
import shutil
import tempfile
from pathlib import Path

import peers
import pytest
import releases

VERSION = os.environ.get("BENCH_RELEASE", releases.PREVIOUS)
NO_WORSE = "<= 1.1"  # The goal of a ratio to the previous release. It allows a tenth for noise and for new features.
PROGRAMS = ("leasekeeperd", "leasekeeper", "notesd")


def program(name: str, folder: str) -> str:
    """Return the path of one of the release's programs. Only the first run builds them.

    releases.debs() is no substitute, because it builds without optimisation. The file name includes the version, because
    Scratch.program() keeps one copy for each name.
    """
    paths = {each: Path(folder, f"{each}-{VERSION}") for each in PROGRAMS}
    if not paths[name].exists():
        print(f"building {VERSION} ...", flush=True)
        with tempfile.TemporaryDirectory(dir=folder) as directory:
            tree = Path(directory, "tree")
            try:
                releases.unpack(VERSION, tree)
            except pytest.skip.Exception as error:
                raise peers.Missing(str(error)) from None
            # The variables of an outer make must not reach this one.
            peers.run("env", "-i", f"PATH={os.environ['PATH']}", "make", f"-j{os.cpu_count()}",
                      *(f"build/release/{each}" for each in PROGRAMS), cwd=tree)
            for each, path in paths.items():
                shutil.move(tree / "build/release" / each, path)
    return str(paths[name])
