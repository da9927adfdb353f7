"""The first commands that a new user runs use every core, announce their long steps, and explain their results."""

import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from servers import TOP

pytestmark = pytest.mark.quick
PLAIN_PATH = "/usr/sbin:/usr/bin:/sbin:/bin"


def run(*command, cwd=TOP, path=PLAIN_PATH):
    return subprocess.run(command, cwd=cwd, env={"PATH": path}, capture_output=True, text=True, check=False, timeout=120)


def stub(directory, name, text):
    (directory / name).write_text(f"#!/bin/sh\n{text}\n")
    (directory / name).chmod(0o755)


@pytest.mark.parametrize("target", ["demo", "static"])
@pytest.mark.parametrize(("options", "added"), [([], ["-j7"]), (["-k"], ["-j7"]), (["-j1"], []), (["-j3"], []), (["--jobs"], [])])
def test_build_uses_every_core_unless_the_caller_has_chosen(tmp_path, target, options, added):
    stub(tmp_path, "nproc", "echo 7")
    planned = run("make", "-n", *options, target, "MAKE=: sub-make", path=f"{tmp_path}:{PLAIN_PATH}")
    [command] = re.findall(r": sub-make .*", planned.stdout)
    assert re.findall(r"(?<= )-j\d*", command) == added


def test_make_deb_names_its_log_before_it_builds(tmp_path):
    shutil.copytree(Path(TOP, "systemd"), tmp_path / "systemd")
    for program in ("dh", "dpkg-buildpackage", "lintian"):
        stub(tmp_path, program, "echo no space left; exit 1")
    done = run("systemd/make-deb.sh", "1.0", cwd=tmp_path, path=f"{tmp_path}:{PLAIN_PATH}")
    assert done.returncode == 1
    log = re.fullmatch(r"deb: building the packages.*; the log is (\S+)\n", done.stdout)[1]
    assert (tmp_path / log).read_text() == "no space left\n"


def test_static_libraries_name_their_log_before_they_download(tmp_path):
    shutil.copy(Path(TOP, "systemd/static/libraries.sh"), tmp_path)
    # A function takes precedence over the PATH that the script sets. Without sources, the download fails at once.
    done = run("bash", "-c", "apt-get() { :; }; . ./libraries.sh amd64 x86_64-linux-gnu libraries cc", cwd=tmp_path)
    assert done.returncode == 1
    log = re.fullmatch(r"static: fetch .*; the log is (\S+)\n", done.stdout)[1]
    assert "apt has no source" in (tmp_path / log).read_text()


@pytest.mark.root
def test_base_image_announces_debootstrap(tmp_path):
    stub(tmp_path, "docker", "")
    stub(tmp_path, "debootstrap", "exit 1")
    done = run(sys.executable, "-B", "compose/stack.py", "base-image", path=str(tmp_path))
    assert done.returncode == 1 and "installing Debian bookworm with debootstrap" in done.stdout


def explain(directory, **logs):
    (directory / "test").mkdir()
    for name, text in logs.items():
        (directory / "test" / f"{name}.log").write_text(text)
    done = run("tests/lib/runner/explain-logs.sh", directory)
    assert (done.returncode, done.stderr) == (0, "")
    return done.stdout


def test_a_clean_run_needs_no_explanation(tmp_path):
    assert explain(tmp_path, unit="$ make unit\n  ok    test_loop: 3\n3 passed, 0 failed, 0 skipped\n") == ""


def test_skips_are_counted_by_reason(tmp_path):
    shown = explain(tmp_path,
                    unit="$ make unit\n  skip  test_runner: an_environment_is_wiped_after_use\n  skip  test_new: unlisted\n",
                    quick="$ pytest\n  skip  test_a: test_b: needs root with CAP_SYS_PTRACE\n"
                          "  skip  test_a: test_c[x]: no disk: full\n")
    assert set(re.findall(r"^ +(\d+) (.*)", shown, re.M)) == {
        ("2", "Docker withholds CAP_SYS_PTRACE."), ("1", "test_new: unlisted"), ("1", "no disk: full")}


def test_failures_are_shown_without_what_passed(tmp_path):
    (tmp_path / "test_it.py").write_text("def test_it():\n    print('the end of a log')\n    assert False\n")
    failed = run(sys.executable, "-B", "-m", "pytest", "-p", "no:cacheprovider", "test_it.py", cwd=tmp_path)
    stub(tmp_path, "test_c", r"printf '[ RUN      ] good\n[       OK ] good\n[ RUN      ] bad\nheap overflow\n'; exit 1")
    crashed = run("tests/lib/runner/cmocka-all.sh", tmp_path / "test_c")
    shown = explain(tmp_path, quick=f"$ pytest\n{failed.stdout}", unit=f"$ make unit\n{crashed.stdout}",
                    build="$ make\n  CC    good.c\nbad.c:1: error: expected ';'\nmake: *** [bad.o] Error 1\n",
                    deps="$ deps.sh\nall good\n")
    for needed in ("the end of a log", "heap overflow", "test_c::bad", "expected ';'"):
        assert needed in shown
    assert "good" not in shown and "test session starts" not in shown
