"""Which process a signal hook reaches: never the agent or a stranger by accident, and still every server that expects the signal."""

import os
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest
from daemons import Agent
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
    """Return a function that starts a server whose PID file is an hour older than the process."""
    started = []

    def start(kind):
        server = subprocess.Popen([sys.executable, "-c", f"import os, signal; {SERVERS[kind]}"], stdout=subprocess.PIPE)
        started.append(server)
        server.stdout.readline()
        (agent.dir / "server.pid").write_text(f"{server.pid}\n")
        os.utime(agent.dir / "server.pid", (time.time() - 3600,) * 2)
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


@pytest.mark.parametrize(("kind", "name", "code"), [("handler", "HUP", 7), ("sigwait", "HUP", 7), ("no handler", "TERM", -15)])
def test_server_gets_its_signal_after_a_step_of_the_clock(agent, start_server, kind, name, code):
    server = start_server(kind)
    launch(agent, name)
    assert server.wait(60) == code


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
