"""Runs the previous release's quick integration tests on the programs and client libraries of this checkout.

    tests/lib/launch.py tests/integration/previous/quick.py [PYTEST_OPTION...]

The harness, the configurations and the manual's recipes are those of the release, because its users have copies of them.
"""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
import releases
from servers import TOP

HERE = Path(__file__).resolve().parent
TREE = Path(TOP, "build", "previous")
PRODUCT = ("Makefile", "agent", "app", "common", "systemd")
NOT_SHARED = (TREE.name, "pycache", "test-logs")  # in build/
PYTEST = (sys.executable, "-B", "-m", "pytest", "-c", "tests/pytest.ini", "tests/integration", "tests/clients/python",
          "--ignore=tests/integration/cluster", "--ignore=tests/integration/compat", "--ignore=tests/integration/programs",
          "--ignore=tests/integration/previous", "-m", "quick")


def name_our_tarball(page: Path) -> None:
    """A test compares the tarball's name in the manual with the version of the programs."""
    version = re.findall(r"^VERSION := (\S+)", Path(TOP, "Makefile").read_text(encoding="utf-8"), re.MULTILINE)[0]
    text = re.sub(r"leasekeeper-[\d.]+-linux", f"leasekeeper-{version}-linux", page.read_text(encoding="utf-8"))
    page.write_text(text, encoding="utf-8")


def prepare() -> None:
    """Unpack the release, and replace its product with links to ours."""
    releases.unpack(releases.PREVIOUS, TREE)
    (TREE / "replaced").mkdir()
    for name in PRODUCT:
        (TREE / name).rename(TREE / "replaced" / name)
        (TREE / name).symlink_to(Path(TOP, name))
    name_our_tarball(TREE / "docs/INSTALL.md")
    logs = Path(TOP, "build", "test-logs", "previous")
    logs.mkdir(parents=True, exist_ok=True)
    (TREE / "build").mkdir()
    (TREE / "build" / "test-logs").symlink_to(logs)
    for path in Path(TOP, "build").iterdir():
        if path.name not in NOT_SHARED:
            (TREE / "build" / path.name).symlink_to(path)
    (TREE / "tests/lib/runner/expected_failures.py").symlink_to(HERE / "expected_failures.py")
    with (TREE / "tests/conftest.py").open("a", encoding="utf-8") as conftest:
        conftest.write('pytest_plugins.append("expected_failures")\n')


def main() -> None:
    try:
        prepare()
    except pytest.skip.Exception as e:
        sys.exit(e.msg)
    os.chdir(TREE)
    # A worker of xdist would hide the message about a stale entry.
    if subprocess.call([*PYTEST, "--collect-only"], stdout=subprocess.DEVNULL) == pytest.ExitCode.USAGE_ERROR:
        sys.exit(1)
    os.execv(sys.executable, [*PYTEST, "--dist", "loadgroup", *sys.argv[1:]])


if __name__ == "__main__":
    main()
