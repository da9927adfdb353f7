"""A mistyped or empty variable of make removes nothing. If a fault could reach outside the test's directory, make runs with -n."""

import os
import subprocess

import pytest
from agent_support import TOP

pytestmark = pytest.mark.quick


def make(tmp_path, *arguments):
    return subprocess.run(["make", "--no-print-directory", "-C", TOP, *arguments], env={"PATH": f"{tmp_path}:{os.environ['PATH']}"},
                          capture_output=True, text=True, check=False)


def create(*paths):
    for path in paths:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch()
    return paths


@pytest.mark.parametrize(("variable", "message"), [
    ("PREFIX=/my {stage}/apps", "use a path without spaces"),
    ("PREFIX=/my ", "use a path without spaces"),
    ("PREFIX=/m*", "use a path without spaces"),
    ("DESTDIR={stage}/my {stage}/stage", "use a path without spaces"),
    ("DOC_DIR=/my", "use a directory named leasekeeper"),
])
@pytest.mark.parametrize("target", ["uninstall", "install"])
def test_unsafe_path_is_refused(tmp_path, target, variable, message):
    create(tmp_path / "my/sbin/leasekeeperd")
    done = make(tmp_path, "-n", target, f"DESTDIR={tmp_path}", "PREFIX=/my", variable.format(stage=tmp_path))
    assert done.returncode != 0 and message in done.stderr and "rm -rf" not in done.stdout


@pytest.mark.parametrize("variable", ["PREFIX", "UNIT_DIR", "LIB_DIR", "BUILD"])
def test_empty_path_is_refused(tmp_path, variable):
    done = make(tmp_path, "-n", "uninstall", f"{variable}=")
    assert done.returncode != 0 and f"{variable} is " in done.stderr


@pytest.mark.parametrize("prefix", ["", "/users/josé@example.org/.local", "/opt/leasekeeper-2.0~rc1+b2"])
def test_unusual_prefix_is_uninstalled(tmp_path, prefix):
    ours = create(tmp_path / f"./{prefix}/sbin/leasekeeperd", tmp_path / f"./{prefix}/share/doc/leasekeeper/README.md")
    assert make(tmp_path, "uninstall", f"DESTDIR={tmp_path}", f"PREFIX={prefix}").returncode == 0
    assert not any(path.exists() for path in ours)


def test_mistyped_prefix_leaves_the_units_of_the_real_one(tmp_path):
    files = create(tmp_path / "opt/agent/sbin/leasekeeperd", tmp_path / "etc/systemd/system/leasekeeperd.service")
    uninstall = ["uninstall", f"DESTDIR={tmp_path}", "UNIT_DIR=/etc/systemd/system"]
    assert "not installed" in make(tmp_path, *uninstall, "PREFIX=/opt/agnet").stdout
    assert all(path.exists() for path in files)
    assert make(tmp_path, *uninstall, "PREFIX=/opt/agent").returncode == 0
    assert not any(path.exists() for path in files)


@pytest.mark.parametrize("manager", ["dpkg-query", "rpm"])
def test_files_of_a_package_are_left_to_its_manager(tmp_path, manager):
    packaged, own = create(tmp_path / "usr/sbin/leasekeeperd", tmp_path / "usr/local/sbin/leasekeeperd")
    (tmp_path / "sbin").symlink_to("usr/sbin")
    for name in ("dpkg-query", "rpm"):
        (tmp_path / name).write_text(f"#!/bin/sh\necho {packaged}\n" if name == manager else "#!/bin/sh\nexit 1\n")
        (tmp_path / name).chmod(0o755)
    for prefix in ("/usr", "/"):
        done = make(tmp_path, "uninstall", f"DESTDIR={tmp_path}", f"PREFIX={prefix}")
        assert done.returncode != 0 and "belongs to the package leasekeeper-agent" in done.stderr
    assert make(tmp_path, "uninstall", f"DESTDIR={tmp_path}").returncode == 0
    assert packaged.exists() and not own.exists()


def test_new_version_stamp_replaces_only_older_stamps(tmp_path):
    (tmp_path / "version-0.9.0").touch()
    for name in ("version-notes.txt", "version-1.tar"):
        (tmp_path / name).write_text("the user's")
    assert make(tmp_path, f"BUILD={tmp_path}", "VERSION=9.9.9", f"{tmp_path}/version-9.9.9").returncode == 0
    assert sorted(os.listdir(tmp_path)) == ["version-1.tar", "version-9.9.9", "version-notes.txt"]
