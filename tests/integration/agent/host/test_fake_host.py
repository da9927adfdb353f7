"""What the machine does to the agent: descriptors, signals, full file systems, clocks. The real daemon on a fake Vault."""

import contextlib
import errno
import glob
import json
import os
import re
import select
import signal
import socket
import subprocess
import time

import pytest

from scene import certificate, secret
from oracle import SANITIZED, no_sanitizer
from servers import wait_until
from directory_readers import replace_directories
from fake_clock import FakeClock


# Descriptors and signals

def fill(path, number):
    """Opens connections until there are so many or the backlog is full. Return: them."""
    held = []
    for _ in range(number):
        s = socket.socket(socket.AF_UNIX)
        s.setblocking(False)
        try:
            s.connect(path)
        except OSError:
            s.close()
            break
        held.append(s)
    return held


@pytest.mark.fault(29)
def test_no_descriptors_left(scene):
    """40 descriptors and 100 clients: no busy loop, no lease lost, one line in the log, and well again when they are gone."""
    scene.model.lease_ttl = 16
    scene.agent.before = ["prlimit", "--nofile=40:40"]
    scene.start(secret("db"))
    before, renewals = scene.versions(), scene.count("sys/leases/renew")
    held = fill(scene.agent.socket, 100)
    assert len(held) > 50
    scene.wait_log("no connection can be accepted")
    with scene.calm(0.05 if not SANITIZED else 0.1):
        wait_until("a renewal", lambda: scene.count("sys/leases/renew") > renewals, step=0.1)
    for s in held:
        s.close()
    wait_until("the agent to answer", lambda: scene.agent.health() == 200)
    assert scene.versions() == before
    log = scene.agent.process.log_text()
    assert "no longer served" not in log and log.count("no connection can be accepted") <= 2


@pytest.mark.fault(41)
def test_who_neither_sends_nor_reads_is_closed(scene):
    """Half a head, and a stream whose first versions lie unread: both end after 10 s, and nobody else is disturbed."""
    scene.model.kv |= {f"kv/notes/big{i}": {"value": "x" * 60000} for i in range(40)}
    scene.start(secret("db"), *(secret(f"big{i}", f"kv/notes/big{i}") for i in range(40)))
    names = "&".join(f"name=big{i}" for i in range(40))
    began, held = time.monotonic(), {}
    for what, text in (("half a head", "GET /agent"),
                       ("an unread stream", f"GET /agent/v1/watch?{names} HTTP/1.1\r\nHost: x\r\n\r\n")):
        held[what] = socket.socket(socket.AF_UNIX)
        held[what].connect(scene.agent.socket)
        held[what].sendall(text.encode())
    for what, s in held.items():
        poll = select.poll()
        poll.register(s, 0)
        assert poll.poll(1000 * max(0, began + 30 - time.monotonic())), f"{what} is still there"
        assert time.monotonic() - began > 5, what
        s.close()
    assert scene.data("big0") and scene.data("db")


@pytest.mark.fault(27)
def test_a_storm_of_sighup(scene):
    """500 at once: the configuration is read, no more is minted than the budget, no reader fails."""
    scene.start(secret("db"), secret("info", "kv/notes/dbinfo"), certificate("tls", "pki/sign/notes"))
    for _ in range(500):
        scene.agent.process.send(signal.SIGHUP)
        time.sleep(0.002)
    assert scene.read("db").status == 200
    scene.agent.process.send(signal.SIGHUP)
    time.sleep(1)
    with scene.calm(), scene.at_most(5):
        time.sleep(1)
    # Three at a time, one kept back; one an hour's lease and a minute later.
    assert scene.count("database/creds/db") <= 3 and scene.count("pki/sign/notes") <= 3
    assert scene.health()["status"] == "ok"


# File systems

@contextlib.contextmanager
def tmpfs(scene, folder, options):
    """A small tmpfs of its own that belongs to the agent."""
    os.makedirs(folder)
    mount = ["mount", "-t", "tmpfs", "-o", f"{options},mode=0700,uid={scene.agent.uid}", "tmpfs", folder]
    if subprocess.run(mount, capture_output=True, check=False).returncode:
        subprocess.run([w.replace(",noswap", "") for w in mount], check=True)
    try:
        yield folder
    finally:
        scene.agent.stop()
        subprocess.run(["umount", folder], check=True)


def litter(folder):
    """Makes files until there is no room for another. Return: them."""
    made = []
    with contextlib.suppress(OSError):
        while True:
            made.append(os.path.join(folder, f"litter{len(made)}"))
            with open(made[-1], "wb"):
                pass
    return made[:-1]


def stuff(folder):
    """Fills a file system to its last byte. Return: the files that do."""
    path = os.path.join(folder, "ballast")
    with open(path, "wb", buffering=0) as f:
        for size in (4096, 512, 1):
            with contextlib.suppress(OSError):
                while True:
                    f.write(b"x" * size)
    return [path]


@pytest.mark.fault(33)
@pytest.mark.root
def test_the_state_cannot_be_written(scene):
    """Without space, and then without inodes, secrets are rotated and renewed. They are saved once there is room."""
    scene.model.lease_ttl = 8
    folder = scene.agent.state = os.path.join(scene.agent.run_dir, "small")
    with tmpfs(scene, folder, "size=256k,nr_inodes=40,noswap"):
        scene.start(secret("db", None, "mint_burst = 100", f'file "{folder}-out/db.json" {{ format = "json" }}'))
        version = scene.versions()["db"]
        status = scene.agent.status()
        swap = status["kernel"]
        warned = [w for w in status["warnings"] if "swap is on" in w]
        assert bool(warned) is (swap["swap"] and not swap["noswap"])
        assert ("swap is on" in scene.agent.process.log_text()) is bool(warned)
        with open("/proc/self/mountinfo", encoding="ascii") as f:
            options = next(line for line in f if f" {folder} " in line)
        assert swap["noswap"] is ("noswap" in options)
        for fill_up in (stuff, litter):
            used = fill_up(folder)
            with open(os.path.join(folder, "secret-db.json"), "rb"):  # Otherwise its removal would make room.
                scene.ask("POST", "/agent/v1/rotate/db")
                version = scene.wait_other("db", version)
                wait_until("the alarm", lambda: "state: cannot be written" in str(scene.health()["reasons"]), step=0.05)
            renewed = scene.count("sys/leases/renew")
            with scene.calm():
                wait_until("a renewal", lambda: scene.count("sys/leases/renew") > renewed, step=0.1)
            for path in used:
                os.unlink(path)
            scene.wait_good()


@pytest.mark.fault(33)
@pytest.mark.root
def test_an_output_cannot_be_written(scene):
    """The old file stays whole, the socket serves, status and log tell; written as soon as there is room."""
    folder = os.path.join(scene.agent.run_dir, "out")
    with tmpfs(scene, folder, "size=64k"):
        scene.model.kv["kv/notes/dbinfo"] = {"value": "first"}
        scene.start(secret("info", "kv/notes/dbinfo", f'file "{folder}/info.json" {{ format = "json" }}'))
        path = os.path.join(folder, "info.json")
        with open(path, encoding="ascii") as f:
            first = f.read()
        [ballast] = stuff(folder)
        before = scene.versions()["info"]
        scene.model.kv["kv/notes/dbinfo"] = {"value": "second" * 1000}
        scene.rotate("info")
        scene.wait_other("info", before)
        scene.wait_log(os.strerror(errno.ENOSPC))
        with open(path, encoding="ascii") as f:
            assert f.read() == first
        assert "second" in scene.read("info").text
        os.unlink(ballast)

        def written():
            with open(path, encoding="ascii") as f:
                return "second" in f.read()
        wait_until("the file to be written", written, step=0.1)
        assert os.listdir(folder) == ["info.json"]


@pytest.mark.fault(34)
def test_a_directory_is_never_a_mixture(scene):
    replace_directories(scene, 3)


# Clocks and boots

def change_state(scene, change):
    """Edits each state file while the agent is stopped."""
    for path in glob.glob(os.path.join(scene.agent.state, "*.json")):
        with open(path, encoding="utf-8") as f:
            content = json.load(f)
        change(content)
        scene.agent._own(path, json.dumps(content))


def test_the_state_of_another_boot_is_not_trusted(scene):
    """Its clock means nothing any more: set aside with a warning, one login, one new lease."""
    scene.start(secret("db"))
    before = scene.versions()["db"]
    scene.agent.stop()
    change_state(scene, lambda content: content.update(boot_id="00000000-0000-0000-0000-000000000000"))
    scene.relaunch()
    scene.wait_log("written before the last reboot")
    assert scene.versions()["db"] > before
    assert scene.count("auth/approle/login") == 2 and scene.model.counts["mint"] == 2


def test_a_state_that_is_damaged_is_set_aside_alone(scene):
    """Half a file, no JSON, nothing: that secret is fetched anew, its neighbours are adopted, and no login is made."""
    names = ["cut", "text", "empty", "format", "fine"]
    scene.start(*(secret(name) for name in names))
    before = scene.versions()
    scene.agent.stop()
    files = {name: os.path.join(scene.agent.state, f"secret-{name}.json") for name in names}
    with open(files["cut"], encoding="utf-8") as f:
        half = f.read()
    scene.agent._own(files["cut"], half[:len(half) // 2])
    scene.agent._own(files["text"], "hello")
    scene.agent._own(files["empty"], "")
    with open(files["format"], encoding="utf-8") as f:
        scene.agent._own(files["format"], json.dumps({**json.load(f), "format": 0}))
    scene.relaunch()
    after = scene.versions()
    assert after["fine"] == before["fine"] and all(after[name] > before[name] for name in names if name != "fine")
    assert scene.count("auth/approle/login") == 1 and scene.model.counts["mint"] == len(names) + 4


@pytest.mark.fault(25)
@pytest.mark.root
def test_a_machine_that_slept(scene):
    """
    BOOTTIME jumps by 43 min: the lease of 1 h is renewed at once and stays; then by more than it had left: it is not served for
    a moment, and there is another one. A stop and a start under another offset are what a suspend is to the saved times.
    """
    scene.start(secret("db"), secret("info", "kv/notes/dbinfo"))
    before, renewals = scene.versions(), scene.count("sys/leases/renew")
    scene.agent.stop()
    scene.agent.before = ["unshare", "-T", "--boottime", str(43 * 60)]
    scene.relaunch()
    scene.vault.wait_for("sys/leases/renew", renewals + 1)
    assert scene.versions() == before and scene.count("auth/approle/login") == 1
    scene.agent.stop()
    scene.agent.before = ["unshare", "-T", "--boottime", str(2 * 3600)]
    scene.relaunch()
    assert scene.versions()["db"] > before["db"] and scene.versions()["info"] >= before["info"]
    assert scene.model.counts["mint"] == 2


@pytest.mark.fault(24)
@no_sanitizer("a sanitizer's runtime must be the first library of a process")
def test_the_wall_clock_is_set(scene):
    """
    An hour on, an hour back: leases do not move, each is renewed once, certificates stay. Ten years on: the certificate has
    ended and says so, the lease does not care; and back: all is well.
    """
    clock = FakeClock(scene)
    try:
        scene.start(secret("db"), certificate("tls", "pki/sign/notes", "mint_burst = 10"), env=clock.env)
        before = scene.versions()
        for number, seconds in enumerate((3600, -3600)):
            asked = scene.count("sys/leases/*")
            clock.set(seconds)
            scene.vault.wait_for("sys/leases/*", asked + 1)
            text = f"the wall clock jumped by {seconds - (3600 if number else 0)} s"
            assert text in re.sub(r"by (-?\d+) s", lambda m: f"by {round(int(m[1]), -1)} s", scene.agent.process.log_text())
            time.sleep(0.5)
            assert scene.versions() == before and scene.count("sys/leases/*") == asked + 1
        clock.set(10 * 365 * 86400)
        wait_until("the certificate to have ended", lambda: scene.read("tls").status == 503, step=0.1)
        assert scene.data("db")["version"] == before["db"]
        scene.wait_status("tls", "the reason", lambda s: "clock" in (s["last_error"] or ""))
        clock.set(0)
        scene.wait_other("tls", before["tls"])
        assert scene.versions()["db"] == before["db"] and scene.count("auth/approle/login") == 1
        scene.wait_good()
    finally:
        scene.agent.stop()
