"""A state and outputs that are read-only or gone; thousands of replacements under readers that never rest, within a memory limit."""

import contextlib
import os
import shutil
import signal
import subprocess

import pytest

from oracle import no_sanitizer
from scene import secret
from lease_support import CALM, version_of, wait_for_other_version
from load import Load
from servers import wait_until
from directory_readers import replace_directories


# Read-only, and gone

@contextlib.contextmanager
def read_only(folder):
    """Another mount of the folder lies upon it: the agent holds its lock open for writing, so that its own cannot be changed."""
    subprocess.run(["mount", "--bind", folder, folder], check=True)
    try:
        subprocess.run(["mount", "-o", "remount,bind,ro", folder], check=True)
        yield
    finally:
        subprocess.run(["umount", "-l", folder], check=True)


def expect_alarm(scene, reason):
    """In health and log."""
    wait_until("the alarm", lambda: "state: cannot be written" in str(scene.health()["reasons"]), step=0.05)
    scene.wait_log(f"the state cannot be written to {scene.agent.state}: {reason}")


def expect_after_kill(scene, version):
    scene.agent.process.send(signal.SIGKILL)
    scene.agent.process.popen.wait()
    scene.relaunch()
    assert scene.versions()["db"] == version


@pytest.mark.fault(33)
@pytest.mark.root
def test_the_state_is_read_only(scene):
    """A rotation succeeds and the agent is degraded. Once the state is writable, a restart finds the new version."""
    scene.start(secret("db", None, "mint_burst = 100"))
    version = scene.versions()["db"]
    with read_only(scene.agent.state):
        scene.ask("POST", "/agent/v1/rotate/db")
        version = scene.wait_other("db", version)
        expect_alarm(scene, "Read-only file system")
    scene.wait_good()
    expect_after_kill(scene, version)


@pytest.mark.fault(33)
def test_the_state_is_removed(scene):
    """The agent creates the directory again, and a restart finds the token and the version that is served."""
    scene.start(secret("db", None, "mint_burst = 100"))
    version = scene.versions()["db"]
    shutil.rmtree(scene.agent.state)
    scene.ask("POST", "/agent/v1/rotate/db")
    version = scene.wait_other("db", version)
    wait_until("the saved token", lambda: os.path.exists(os.path.join(scene.agent.state, "tokens.json")), step=0.05)
    scene.wait_good()
    expect_after_kill(scene, version)


@pytest.mark.fault(33)
@pytest.mark.root
def test_an_output_is_read_only_or_its_folder_gone(scene):
    """The old file stays whole, the socket has the new content, the alarm names the path. A folder that is gone is made again."""
    folder = os.path.join(scene.agent.out, "below")
    path = os.path.join(folder, "info.json")

    def text():
        with contextlib.suppress(FileNotFoundError), open(path, encoding="ascii") as f:
            return f.read()
        return ""

    def change(value):
        before = scene.versions()["info"]
        scene.model.kv["kv/notes/dbinfo"] = {"value": value}
        scene.rotate("info")
        scene.wait_other("info", before)
        assert value in scene.read("info").text
    scene.model.kv["kv/notes/dbinfo"] = {"value": "first"}
    scene.start(secret("info", "kv/notes/dbinfo", f'file "{path}" {{ format = "json" }}'))
    with read_only(folder):
        change("second")
        wait_until("the alarm", lambda: path in str(scene.health()["reasons"]), step=0.05)
        assert "first" in text()
    wait_until("the file", lambda: "second" in text(), step=0.1)
    shutil.rmtree(folder)
    change("third")
    wait_until("the file", lambda: "third" in text(), step=0.1)
    scene.wait_good()


# Thousands of replacements

not_sanitized = no_sanitizer("a sanitizer takes memory of its own")


class MemoryCap:
    """A control group of its own with so many MB, by whichever version of them the machine has."""

    def __init__(self, name, megabytes):
        top = "/sys/fs/cgroup/memory" if os.path.exists("/sys/fs/cgroup/memory/cgroup.procs") else "/sys/fs/cgroup"
        limit = "memory.limit_in_bytes" if top.endswith("memory") else "memory.max"
        self.folder = os.path.join(top, f"{name}-{os.getpid()}")
        try:
            os.mkdir(self.folder)
            with open(os.path.join(self.folder, limit), "w", encoding="ascii") as f:
                f.write(str(megabytes << 20))
        except OSError as e:
            self.remove()
            pytest.skip(f"no control group can be made here: {e}")
        self.words = ["/bin/sh", "-c", f'echo $$ >{self.folder}/cgroup.procs && exec "$@"', "sh"]

    def holds(self, process):
        with open(os.path.join(self.folder, "cgroup.procs"), encoding="ascii") as f:
            return str(process.pid) in f.read().split()

    def remove(self):
        with contextlib.suppress(OSError):
            os.rmdir(self.folder)


def check_growth(sizes):
    """The last quarter takes no more memory than what was before."""
    before = len(sizes) * 3 // 4
    growth = max(sizes[before:]) - max(sizes[:before])
    assert growth < 0.5, f"{growth:.1f} MB more: {[round(s, 1) for s in sizes]}"


def replace_under_a_cap(scene, certificates):
    cap, sizes = MemoryCap(scene.agent.name, 48), []
    scene.agent.before = cap.words
    try:
        replace_directories(scene, certificates, lambda: sizes.append(scene.agent.process.usage()[0]))
        check_growth(sizes)
        assert cap.holds(scene.agent.process)
    finally:
        scene.agent.stop()
        cap.remove()


@pytest.mark.fault(31)
@pytest.mark.root
@not_sanitized
def test_memory_does_not_grow_under_its_limit(scene):
    replace_under_a_cap(scene, 5)


@pytest.mark.slow
@pytest.mark.fault(31, 34)
@pytest.mark.root
@not_sanitized
def test_ten_thousand_certificates_and_never_a_mixture(scene):
    replace_under_a_cap(scene, 106)


@pytest.mark.fault(31)
@pytest.mark.root
@not_sanitized
def test_notesd_does_not_grow_under_its_limit(stand):
    """Its database user is replaced again and again under load, and no request fails."""
    stand.start({**CALM, "quota": False}, grace="0s", mint_burst=100)
    cap, app, sizes = MemoryCap(stand.tag, 64), stand.app, []
    app.stop()
    app.before = cap.words
    app.start()
    try:
        with Load(app, pause=0.01, name="cap") as load:
            for _ in range(16):
                before = version_of(stand)
                stand.agent.ask("POST", "/agent/v1/rotate/db")
                wait_for_other_version(stand, before)
                wait_until("some requests", lambda enough=load.requests + 100: load.requests > enough, 60)
                sizes.append(app.process.usage()[0])
        load.check(stand)
        check_growth(sizes)
        assert cap.holds(app.process)
    finally:
        app.stop()
        cap.remove()
