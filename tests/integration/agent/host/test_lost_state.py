"""A running agent restores a deleted state directory, and writes nothing to one that is no longer on a tmpfs."""

import os
import shutil
import signal
import subprocess
import tempfile
import time
from pathlib import Path

import pytest
from agent_support import snapshot
from daemons import Agent
from limited_host import without
from servers import wait_until
from vault import FakeVault

RESTORE_SECONDS = 10
LISTENER = 'listener "unix" { address = "@/agent.sock" }\n'
SECRET = 'secret "db" {\n path = "database/creds/db"\n file "@/db.json" {}\n}\n'
SAVED = {"lock", "tokens.json", "secret-db.json", "outputs.jsonl"}
REMEDY = "no longer on a tmpfs; mount the tmpfs again, or restore the link to it"


@pytest.fixture
def vault():
    with FakeVault(tls=False) as vault:
        yield vault


@pytest.fixture
def agent(scratch, vault):
    agent = Agent(scratch, vault.address)
    yield agent
    agent.stop()


@pytest.fixture
def disk():
    with tempfile.TemporaryDirectory(dir="/var/tmp") as directory:
        if subprocess.check_output(["stat", "-fc", "%T", directory], text=True).strip() in {"tmpfs", "ramfs"}:
            pytest.skip("/var/tmp is not on a disk")
        yield Path(directory)


def health(agent):
    return agent.ask("GET", "health").json()


def wait_saved(directory, *more):
    wait_until("the saved state", lambda: all((directory / name).exists() for name in [*SAVED, *more]))


def rotate(agent):
    before = agent.read("db.json")
    assert agent.ask("POST", "rotate/db").status == 202
    wait_until("the new credentials", lambda: agent.read("db.json") != before)


def assert_survives_crash(agent, vault):
    versions, tokens = agent.versions(), set(vault.model.tokens)
    agent.stop(signal.SIGKILL)
    agent.start()
    assert (agent.versions(), set(vault.model.tokens)) == (versions, tokens)


def point(link, target):
    link.with_suffix(".new").symlink_to(target)
    link.with_suffix(".new").rename(link)


def link_state(agent):
    """Put state_dir behind a symbolic link, and return the link and its target."""
    link, memory = agent.dir / "link", agent.dir / "memory"
    memory.mkdir()
    point(link, memory)
    agent.state = link / "state"
    return link, memory


def test_nothing_follows_a_link_to_a_disk(agent, vault, disk):
    link, memory = link_state(agent)
    agent.words = ["agent"]
    agent.configure(LISTENER + SECRET + 'api_proxy { use_auto_auth_token = "force" }\ncache {}\n').start()
    (disk / "state").mkdir()
    point(link, disk)
    rotate(agent)
    assert agent.ask("GET", "/v1/database/creds/proxied").status == 200
    report = health(agent)
    assert not list((disk / "state").iterdir())
    assert report["status"] == "degraded" and REMEDY in str(report["reasons"])
    point(link, memory)
    wait_until("health to be ok", lambda: health(agent)["status"] == "ok")
    wait_saved(agent.state, "proxy.json")
    assert not list((disk / "state").iterdir()) and agent.log().count(REMEDY) == 1
    assert_survives_crash(agent, vault)


def test_stop_creates_nothing_on_a_disk(agent, disk):
    link, _ = link_state(agent)
    agent.configure(SECRET).start()
    point(link, disk)
    assert agent.stop() == 0
    assert not list(disk.iterdir()) and REMEDY in agent.log()


def test_state_and_operator_socket_follow_a_link_within_a_tmpfs(agent, vault):
    link, _ = link_state(agent)
    agent.socket = str(agent.state / "operator.sock")
    agent.configure(SECRET).start()
    before = agent.read("db.json")
    point(link, agent.dir)
    agent.process.send(signal.SIGUSR1)
    wait_until("the new credentials", lambda: agent.read("db.json") != before)
    wait_until("health to be ok", lambda: agent.health() == 200 and health(agent)["status"] == "ok")
    wait_saved(agent.dir / "state")
    assert_survives_crash(agent, vault)


def test_directory_of_another_agent_is_left_alone(agent, scratch, vault):
    agent.configure(LISTENER + SECRET).start()
    other = Agent(scratch, vault.address).configure(LISTENER + SECRET).start()
    try:
        saved = snapshot(other.state)
        shutil.rmtree(agent.state)
        agent.state.symlink_to(other.state)
        rotate(agent)
        agent.wait_log("another agent is using it; give each agent its own state_dir")
        assert snapshot(other.state) == saved
    finally:
        other.stop()


@pytest.mark.root
def test_detached_tmpfs_is_reported_at_rest(agent, disk):
    agent.state = disk
    agent.before = ["unshare", "-m", "--propagation", "private", "sh", "-ec", 'mount -n -t tmpfs none "$0"; exec "$@"', str(disk)]
    agent.configure(LISTENER + SECRET).start()
    enter = ["nsenter", "-m", "-t", str(agent.process.pid)]
    subprocess.run([*enter, "umount", "-nl", disk], check=True)
    assert REMEDY in str(health(agent)["reasons"])
    rotate(agent)
    subprocess.run([*enter, "mount", "-n", "-t", "tmpfs", "none", disk], check=True)
    wait_until("health to be ok", lambda: health(agent)["status"] == "ok")
    assert set(subprocess.check_output([*enter, "ls", disk], text=True).split()) >= SAVED
    assert not list(disk.iterdir())


@pytest.mark.slow
@pytest.mark.parametrize("missing", ["nothing", "inotify"])
def test_state_is_restored_after_each_deletion(agent, vault, missing):
    """No request reaches the agent meanwhile, so only its watch can notice the deletions."""
    agent.prefix += without(missing)
    agent.configure(LISTENER + SECRET).start()
    held = os.open(agent.state, os.O_RDONLY)  # inotify does not report the deletion of an open directory.
    try:
        for keeps_directory in (False, True):
            began = time.monotonic()
            for path in list(agent.state.iterdir()):
                path.unlink()
            if not keeps_directory:
                time.sleep(1)  # This is a slow cleanup, which the watch sees half done.
                agent.state.rmdir()
            wait_saved(agent.state)
            assert time.monotonic() - began >= RESTORE_SECONDS
    finally:
        os.close(held)
    assert_survives_crash(agent, vault)


@pytest.mark.slow
def test_deleted_parent_is_left_to_its_owner(agent, vault):
    workspace = agent.dir / "workspace"
    agent.state = workspace / "state"
    agent.configure(LISTENER + SECRET).start()
    shutil.rmtree(workspace)
    agent.wait_log("create the parent again")
    assert health(agent)["status"] == "ok" and not workspace.exists()
    workspace.mkdir()
    wait_saved(agent.state)
    assert_survives_crash(agent, vault)


@pytest.mark.slow
def test_restored_agent_sleeps_and_revokes_at_its_stop(agent, vault):
    """Another program keeps writing beside the socket and the state directory."""
    def wakeups():
        return Path(f"/proc/{agent.process.pid}/status").read_text().split("\nvoluntary_ctxt_switches:")[1].split()[0]

    def has_slept():
        (busy / "session").touch()
        (busy / "session").unlink()
        return time.monotonic() - first_seen.setdefault(wakeups(), time.monotonic()) > RESTORE_SECONDS + 1

    busy, first_seen = agent.dir / "busy", {}
    agent.state = busy / "state"
    served = SECRET.replace('file "@/db.json" {}', 'allow { user = "@UID" }')  # A file would be checked periodically.
    agent.configure(LISTENER.replace("@/", "@/busy/") + served + 'on_stop = "revoke"').start()
    shutil.rmtree(agent.state)
    wait_until("the saved token", (agent.state / "tokens.json").exists)
    wait_until("the agent to sleep for longer than any timer of the state", has_slept, step=0.1)
    assert agent.stop() == 0
    assert [path.name for path in agent.state.iterdir()] == ["lock"] and not vault.model.leases
