"""tests/in-container.sh in a container that is deleted afterwards, with a stand-in for make that only leaves a suite's log."""

import shutil
import subprocess

import pytest

from box import TOP
from release import base_image

SKIPPED = "$ make unit\n  skip  test_swap: memory_that_may_be_swapped_is_warned_of\n"


@pytest.mark.parametrize("status", [0, 2])
def test_the_output_replaces_the_deleted_logs(tmp_path, status):
    for directory in ("tests/lib", "tests/deploy/hosts"):
        shutil.copytree(f"{TOP}/{directory}", tmp_path / directory)
    shutil.copy(f"{TOP}/tests/in-container.sh", tmp_path / "tests")
    (tmp_path / "systemd").mkdir()
    (tmp_path / "systemd/apt-install.sh").symlink_to("/bin/true")
    (tmp_path / "unit.log").write_text(SKIPPED + ("heap overflow\nFAILED test_loop::main\n" if status else ""))
    (tmp_path / "make").write_text(f"#!/bin/sh\ninstall -D unit.log build/test-logs/$1/unit.log\nexit {status}\n")
    (tmp_path / "make").chmod(0o755)
    mounts = ["-v", f"{tmp_path}:/src:ro", "-v", f"{tmp_path}/make:/usr/bin/make:ro"]
    done = subprocess.run(["docker", "run", "--rm", "--network=none", *mounts, base_image("bookworm"), "/src/tests/in-container.sh"],
                          capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (status, "")
    assert "1 Docker withholds CAP_SYS_ADMIN." in done.stdout
    assert ("heap overflow" in done.stdout) == ("docker cp" in done.stdout) == bool(status)
