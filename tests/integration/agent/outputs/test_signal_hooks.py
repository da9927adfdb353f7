"""Which process a signal hook reaches: never the agent or a stranger by accident, and still every server that expects the signal."""

import os
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path
from types import SimpleNamespace

import pytest
from daemons import Agent
from fake_clock import FakeClock
from oracle import no_sanitizer
from servers import wait_until
from vault import FakeVault

pytestmark = pytest.mark.quick
OWN_PIDS = ["unshare", "--pid", "--fork", "--kill-child"]
SERVERS = {
    "no handler": "signal.signal(signal.SIGHUP, signal.SIG_DFL); print(flush=True); signal.pause()",
    "handler": "signal.signal(signal.SIGHUP, lambda *_: os._exit(7)); print(flush=True); signal.pause()",
    "sigwait": "signal.pthread_sigmask(signal.SIG_BLOCK, [1]); print(flush=True); signal.sigwait([1]); os._exit(7)",
}
TRAP = "trap 'echo >>@/reloaded' HUP"
SERVE = "while :; do sleep 0.1; done"


@pytest.fixture
def agent(scratch):
    with FakeVault(tls=False) as vault:
        agent = Agent(scratch, vault.address)
        yield agent
        agent.stop(signal.SIGKILL if agent.before else signal.SIGTERM)  # unshare ignores SIGTERM.


@pytest.fixture
def start_server(agent):
    """Return a function that starts a server whose PID file is older than the process, by default by an hour."""
    started = []

    def start(kind, age=3600):
        server = subprocess.Popen([sys.executable, "-c", f"import os, signal; {SERVERS[kind]}"], stdout=subprocess.PIPE)
        started.append(server)
        server.stdout.readline()
        (agent.dir / "new.pid").write_text(f"{server.pid}\n")
        os.utime(agent.dir / "new.pid", (time.time() - age,) * 2)
        (agent.dir / "new.pid").rename(agent.dir / "server.pid")
        return server

    yield start
    for server in started:
        server.kill()
        server.communicate()


def launch(agent, name="HUP", more=""):
    hook = f'on_change {{ signal = "{name}"  pid_file = "@/server.pid" }}'
    return agent.configure(f'{more}template {{\n contents = "x"\n destination = "@/out"\n {hook}\n}}\n').launch()


def test_stale_file_does_not_end_a_stranger(agent, start_server):
    stranger = start_server("no handler")
    launch(agent).wait_log(f"process {stranger.pid} is newer than the file")
    start_server("handler")
    agent.wait_log('" succeeded')
    assert stranger.poll() is None


@pytest.mark.parametrize(("name", "kind"), [("TERM", "no handler"), ("KILL", "handler")])
def test_newer_process_is_told_to_exit_only_after_its_file_is_touched(agent, start_server, name, kind):
    process = start_server(kind)
    launch(agent, name).wait_log(f"process {process.pid} is newer than the file")
    assert process.poll() is None
    (agent.dir / "server.pid").touch()
    assert process.wait(60) == -signal.Signals[f"SIG{name}"]


@pytest.mark.parametrize("kind", ["handler", "sigwait"])
def test_server_gets_a_handled_signal_after_a_step_of_the_clock(agent, start_server, kind):
    server = start_server(kind)
    launch(agent)
    assert server.wait(60) == 7


@no_sanitizer("a sanitizer's runtime must be the first library of a process")
@pytest.mark.parametrize(("offsets", "restarts"), [([86400], False), ([-3600, 0], True)], ids=["forward", "back, forward, restart"])
def test_server_gets_term_after_a_step_that_the_agent_has_seen(scratch, agent, start_server, offsets, restarts):
    """The server wrote its file before the last step."""
    clock = FakeClock(SimpleNamespace(scratch=scratch, agent=agent))
    agent.env |= clock.env
    launch(agent, "TERM").wait_log("No such file")
    for count, offset in enumerate(offsets, 1):
        clock.set(offset)
        wait_until("the step to be noticed", lambda count=count: agent.log().count("the wall clock jumped") == count)
    if restarts:
        agent.stop()
        agent.launch()
    assert start_server("no handler", age=-min(0, *offsets)).wait(60) == -signal.SIGTERM


@pytest.mark.parametrize("target", ["agent itself", "agent's helper"])
def test_file_that_names_the_agent_fails_the_hook(agent, target):
    launch(agent).wait_log("No such file")
    pid = agent.process.pid
    helper = Path(f"/proc/{pid}/task/{pid}/children").read_text()
    (agent.dir / "server.pid").write_text(str(pid) if target == "agent itself" else helper)
    agent.wait_log(f"is the {target}; ")
    assert "shareProcessNamespace" in agent.log()


def test_hook_may_signal_the_agent_through_its_own_pid_file(agent):
    launch(agent, more='pid_file = "@/server.pid"\n').wait_log('" succeeded')
    assert "is the agent itself" not in agent.log()


@pytest.mark.root
@pytest.mark.parametrize(("init", "script", "refusal"), [
    ("sh", 'exec "$@"', "is the agent itself"),
    ("sh", '"$@" & exec sleep 600', "has no handler"),
    ("systemd", f'{TRAP}; "$@" & {SERVE}', "is systemd"),
    ("tini", 'exec "$@"', "is the agent's init"),
    ("sh", f'{TRAP}; "$@" & {SERVE}', None),
    ("tini", f'{TRAP}; ("$@" &); {SERVE}', None),
    ("outer /proc", f'{TRAP}; "$@" & {SERVE}', None),
])
def test_process_1_gets_the_signal_only_for_a_server(agent, init, script, refusal):
    if subprocess.run([*OWN_PIDS, "--mount-proc", "true"], capture_output=True, check=False).returncode:
        pytest.skip("needs a mount namespace and a PID namespace")
    if init == "tini" and not shutil.which("tini"):
        pytest.skip("tini is not installed")
    (agent.dir / "systemd").symlink_to("/bin/sh")  # It gives the shell that name.
    shell = {"tini": ["tini", "--", "sh"], "systemd": [agent.dir / "systemd"]}.get(init, ["sh"])
    proc = [] if init == "outer /proc" else ["--mount-proc"]
    agent.before, agent.prefix = [*OWN_PIDS, *proc, *shell, "-c", script.replace("@/", f"{agent.dir}/"), "sh"], []
    (agent.dir / "server.pid").write_text("1\n")
    launch(agent)
    wait_until("the hook's result", lambda: '" failed: ' in agent.log() or agent.read("reloaded"))
    assert f"process 1 {refusal}" in agent.log() if refusal else agent.read("reloaded"), agent.log()
