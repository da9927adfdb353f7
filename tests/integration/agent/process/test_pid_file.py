"""The agent replaces and removes its pid_file only if that file does not belong to something else."""

import os
import signal
import subprocess
import time

import pytest
from daemons import Agent
from servers import wait_until
from vault import FakeVault

pytestmark = pytest.mark.quick
OTHER_USER = 64021


@pytest.fixture
def agent(scratch):
    with FakeVault(tls=False) as vault:
        agent = Agent(scratch, vault.address)
        yield agent.configure('pid_file = "@/pid"\ntemplate { contents = "x"  destination = "@/out" }\n')
        agent.stop()


@pytest.fixture
def server():
    """A running process. If the tests run as root, it belongs to another user."""
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, user=os.geteuid() or OTHER_USER) as process:
        yield process


def names_agent(agent):
    return agent.read("pid") == f"{agent.process.pid}\n"


def test_file_of_a_running_process_is_left_until_that_exits(agent, server):
    (agent.dir / "pid").write_text(f"{server.pid}\n")
    assert agent.start().stop() == 0
    assert agent.read("pid") == f"{server.pid}\n" and f"belongs to the running process {server.pid}" in agent.log()
    agent.start()
    server.kill()
    wait_until("the agent's process ID", lambda: names_agent(agent))
    assert agent.stop() == 0 and not (agent.dir / "pid").exists()


def test_refused_second_start_leaves_the_file(agent):
    agent.start()
    assert agent.command(f"-config={agent.config_file}").returncode == 1
    assert names_agent(agent)


def test_stop_leaves_a_file_that_names_a_successor(agent, server):
    agent.start()
    (agent.dir / "pid").write_text(f"{server.pid}\n")
    assert agent.stop() == 0 and agent.read("pid") == f"{server.pid}\n"


def test_file_with_other_content_is_left(agent):
    (agent.dir / "pid").write_text("worker_processes 4;\n")
    assert agent.start().stop() == 0
    assert agent.read("pid") == "worker_processes 4;\n" and "is not a PID file" in agent.log()


@pytest.mark.parametrize("case", ["empty", "zeroed", "process 1", "padded", "launcher", "reused number", "killed agent"])
def test_stale_file_is_replaced(agent, server, case):
    texts = {"empty": "", "zeroed": "\0" * 6, "process 1": "1\n", "padded": "     1\n",
             "launcher": f"{os.getpid()}\n", "reused number": f"{server.pid}\n"}
    if case == "killed agent":
        agent.start().stop(signal.SIGKILL)
    else:
        (agent.dir / "pid").write_text(texts[case])
    if case == "reused number":
        os.utime(agent.dir / "pid", (time.time() - 3600,) * 2)
    assert names_agent(agent.start())


@pytest.mark.root
@pytest.mark.parametrize(("mode", "is_replaced"), [(0o755, False), (0o1777, True)])
def test_file_of_another_user_counts_only_where_not_all_can_write(agent, server, mode, is_replaced):
    directory = agent.dir / "run"
    directory.mkdir()
    directory.chmod(mode)
    (directory / "pid").write_text(f"{server.pid}\n")
    os.chown(directory / "pid", OTHER_USER, -1)
    agent.edit(f"{agent.dir}/pid", "@/run/pid").start()
    assert int(agent.read("run/pid")) == (agent.process.pid if is_replaced else server.pid)
