"""tests/lib/fakes/preload.py: builds the C files beside it for LD_PRELOAD, each once a run."""

import atexit
import functools
import os
import shutil
import subprocess
import tempfile

import pytest

from daemons import bin_dir


@functools.cache
def preload(name):
    """Return: the library made of tests/lib/fakes/NAME.c, which every user may load."""
    if b"INTERP" not in subprocess.check_output(["readelf", "--segments", os.path.join(bin_dir(), "leasekeeperd")]):
        pytest.skip("the agent is linked statically, so LD_PRELOAD has no effect on it")
    folder = tempfile.mkdtemp(prefix=f"leasekeeper-{name}.")  # not the run's folder: that may lie where nothing may be executed
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    os.chmod(folder, 0o755)
    source = os.path.join(os.path.dirname(os.path.abspath(__file__)), name + ".c")
    library = os.path.join(folder, name + ".so")
    flags = ["-std=gnu2x", "-D_GNU_SOURCE", "-O1", "-Wall", "-Wextra", "-shared", "-fPIC"]
    subprocess.run(["cc", *flags, "-o", library, source], check=True)
    return library
