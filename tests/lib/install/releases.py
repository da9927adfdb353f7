"""The earlier releases, unpacked and built from the repository's history. Each is built once, into build/deploy."""

import contextlib
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from servers import TOP, Failed

COMMITS = {"0.1.0": "8118b35", "0.2.0": "7358c2c", "0.3.0": "36ba35fc", "0.4.0": "3791e38", "0.5.0": "90f5fa4e",
           "0.6.0": "cf9cf560", "0.7.0": "b1b22679", "0.8.0": "f46450f7", "0.9.0": "c8b37660", "1.0.0": "8605dec2",
           "1.0.1": "0fd3e277", "1.1.0": "75dfc80e", "1.2.0": "d4ed48cc", "1.3.0": "1eb35dc2", "1.4.0": "836bf1b0",
           "2.0.0": "96aa7419", "3.0.0": "b0fc2b1b"}
PREVIOUS = list(COMMITS)[-1]
SINGLE_PACKAGE = ("0.1.0", "0.2.0", "0.3.0")


def _run(*words: str | Path, **options) -> str:
    done = subprocess.run(words, capture_output=True, text=True, check=False, **options)
    if done.returncode:
        raise Failed(f"{words[0]} exited with status {done.returncode}: {(done.stdout + done.stderr)[-2000:]}")
    return done.stdout


def changes_since_previous() -> str:
    """Return the part of the changelog above the previous release, as one line."""
    changelog = Path(TOP, "docs/CHANGELOG.md").read_text(encoding="utf-8")
    return " ".join(changelog[:changelog.index(f"\n## {PREVIOUS}\n")].split())


def unpack(version: str, tree: Path) -> None:
    """Replace a directory with the sources of a release."""
    commit = COMMITS[version]
    archive = subprocess.run(["git", "archive", commit], cwd=TOP, capture_output=True, check=False)
    if archive.returncode:
        pytest.skip(f"this checkout lacks commit {commit}; run: git fetch --unshallow")
    shutil.rmtree(tree, ignore_errors=True)
    tree.mkdir(parents=True)
    subprocess.run(["tar", "-x", "-C", tree], input=archive.stdout, check=True)


def debs(version: str) -> list[str]:
    """Return the packages that hold the daemons of a release. Before 0.4.0, one package had both."""
    tree = Path(TOP, "build", "deploy", f"release-{version}")
    architecture = _run("dpkg", "--print-architecture").strip()
    names = ["leasekeeper"] if version in SINGLE_PACKAGE else ["leasekeeper", "leasekeeper-agent"]
    packages = [str(tree.parent / f"{name}_{version}_{architecture}.deb") for name in names]
    if all(os.path.exists(package) for package in packages):
        return packages
    unpack(version, tree)
    _run(Path(TOP, "systemd", "apt-install.sh"), "debhelper", "dpkg-dev", *(["libpcre2-dev"] if version == "0.4.0" else []))
    shutil.copytree(tree / "systemd" / "debian", tree / "debian")
    # Without the variables of an outer make.
    env = {"PATH": os.environ["PATH"], "OPT": "-O0 -g0", "DPKG_DEB_COMPRESSOR_TYPE": "none",
           "DEB_BUILD_OPTIONS": f"noopt nostrip parallel={len(os.sched_getaffinity(0))}"}
    _run("dpkg-buildpackage", "-us", "-uc", "-b", cwd=tree, env=env)
    return packages


@contextlib.contextmanager
def installed(packages: list[str]) -> Iterator[str]:
    """Yield a directory with the daemons of these packages. Every user can reach it, which may not be true of the checkout."""
    with tempfile.TemporaryDirectory(prefix="leasekeeper-release.") as root:
        os.chmod(root, 0o755)
        for package in packages:
            _run("dpkg-deb", "-x", package, root)
        yield os.path.join(root, "usr", "sbin")
