"""tests/verify/analyze/valgrind.sh must not take a program that ran no test for one without findings."""

import os
import subprocess
from pathlib import Path

import pytest

SCRIPT = Path(__file__).parents[2] / "verify/analyze/valgrind.sh"
# Only an on-demand suite installs valgrind. This stand-in finds nothing, and runs its last argument.
VALGRIND = 'for word; do case $word in --log-file=*) : >"${word#*=}" ;; esac; done; exec "$word"'


@pytest.mark.parametrize(("program", "starts"), [
    pytest.param(None, False, id="missing program"),
    pytest.param("echo 'error while loading shared libraries' >&2; exit 127", False, id="missing library"),
    pytest.param("echo '[ RUN      ] a'", True, id="test passes"),
    pytest.param("echo '[ RUN      ] a'; exit 1", True, id="test fails only under valgrind"),
])
def test_program_must_start_a_test(tmp_path, program, starts):
    for name, text in (("valgrind", VALGRIND), ("program", program)):
        if text:
            (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
            (tmp_path / name).chmod(0o755)
    env = {**os.environ, "PATH": f"{tmp_path}:{os.environ['PATH']}"}
    run = subprocess.run([SCRIPT, tmp_path, tmp_path / "program"], env=env, capture_output=True, text=True, check=False)
    if starts:
        assert (run.returncode, run.stdout) == (0, "")
    else:
        assert run.returncode == 1
        assert f":1: error: {tmp_path}/program started no test" in run.stdout
