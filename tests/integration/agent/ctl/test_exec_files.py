"""The private files of `leasekeeper exec -file`, with a real agent. tests/unit/agent/ctl/test_ctl_exec_files.c has their syntax."""

import os
import signal
import subprocess
from pathlib import Path

import pytest

from cli import command
from daemons import base_env
from program_site import open_site
from servers import wait_until

KEY = ("-file", "V={api.key:raw}")


@pytest.fixture
def site(stand):
    with open_site(stand) as site:
        site.start(site.api())
        yield site


def change_key(site, key):
    site.write(key=key)
    site.succeed("rotate", "api")


def only_child(pid):
    return int(Path(f"/proc/{pid}/task/{pid}/children").read_text())


@pytest.mark.quick
def test_each_process_has_its_file_and_an_unsafe_value_restarts_nothing(site):
    source = site.agent.dir / "app.ini"
    source.write_text("key = {api.key:raw}\n")
    process = site.program("-restart-delay", "0", "-file", f"V=@{source}")
    first = Path(site.seen()[0])
    assert (first.name, first.read_text()) == ("app.ini", "key = first\n")
    assert b"key = " not in Path(f"/proc/{only_child(only_child(process.pid))}/environ").read_bytes()

    change_key(site, "hidden\n[admin]")
    assert "hidden" not in site.wait_for_alarm("api") + process.log_text()
    assert "could change the meaning of the text of -file V" in process.log_text()
    assert (site.seen(), first.read_text()) == ([str(first)], "key = first\n")

    change_key(site, "second")
    site.wait_for_starts(2)
    second = Path(site.seen()[1])
    assert second.read_text() == "key = second\n" and not first.parent.exists()
    site.wait_for_calm()
    process.stop()
    assert not second.parent.exists()


def test_file_is_removed_if_exec_or_the_reaper_is_killed(site):
    without_exec, without_reaper = (site.program(*KEY, name=name) for name in ("a", "b"))
    first, second = (Path(site.seen(name)[0]) for name in ("a", "b"))
    os.kill(only_child(without_reaper.pid), signal.SIGKILL)
    without_exec.popen.kill()
    wait_until("the reaper to remove the file", lambda: not first.parent.exists())
    assert site.succeed("exec", *KEY, "--", "cat", "{V}") == second.read_text() == "first"
    without_reaper.stop()
    assert not second.parent.exists()


@pytest.mark.root
def test_exec_needs_a_writable_tmpfs_before_it_asks_for_a_secret(site):
    if subprocess.run(["unshare", "--mount", "true"], check=False, capture_output=True).returncode != 0:
        pytest.skip("needs a mount namespace")

    def run(socket, mount_options, *options):
        mount = ["unshare", "--mount", "sh", "-c", f'mount -t tmpfs -o {mount_options} none /dev/shm && exec "$@"', "sh"]
        return subprocess.run([*mount, *command(socket, "exec", *options, "--", "echo", "started")],
                              env=base_env(), capture_output=True, text=True, check=False, timeout=60)

    refused = run(f"{site.agent.socket}.absent", "ro", *KEY)
    assert (refused.returncode, refused.stdout) == (1, "") and "-file needs a writable tmpfs" in refused.stderr
    if site.agent.socket.startswith("/dev/shm/"):  # The new mount would hide the agent.
        return
    assert run(site.agent.socket, "ro", "-env", "V=api.key").stdout == "started\n"
    assert run(site.agent.socket, "rw", *KEY).stdout == "started\n"
    full = run(site.agent.socket, "nr_inodes=2", *KEY)
    assert (full.returncode, full.stdout) == (126, "") and "-file cannot write to /dev/shm: No space left" in full.stderr
