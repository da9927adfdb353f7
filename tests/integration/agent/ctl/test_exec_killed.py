"""The reaper stops a program and what it has started: at a restart, at a stop, and if leasekeeper exec is killed."""

import contextlib
import os
import signal
from pathlib import Path

import pytest

from program_site import open_site
from servers import free_port, wait_until

# It prints its ID and each signal that it gets. Pending signals arrive in the order of their numbers, so the SIGWINCH that ends
# the program comes after any SIGTERM.
RECORDER = """import os, signal, socket, sys
signals = {signal.SIGHUP, signal.SIGTERM, signal.SIGWINCH}
signal.pthread_sigmask(signal.SIG_BLOCK, signals)
server = socket.create_server(("127.0.0.1", int(os.environ["PORT"]))) if "PORT" in os.environ else None
print("started", os.getpid(), flush=True)
while True:
    received = signal.Signals(signal.sigwait(signals))
    print("got", os.getpid(), received.name, flush=True)
    if received == signal.SIGWINCH:
        sys.exit()
"""
PROGRAM = ("/usr/bin/python3", "-c", RECORDER)
START_SCRIPT = ("sh", "-c", '"$@"; exit', "sh")
IN_BACKGROUND = ("sh", "-c", '"$@" &', "sh")
AS_DAEMON = ("sh", "-c", 'setsid -f "$@"; exec sleep 600', "sh")
GOSU = ("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups")


class Run:
    """One exec, and the recorders that it has started."""

    def __init__(self, site):
        self.site, self.process, self.ended = site, None, set()

    def start(self, *options, wrapper=()):
        self.process = self.site.execute("-env", "V=api.key", *options, "--", *wrapper, *PROGRAM)
        return self.wait_for_starts(1)[0]

    def lines(self, word):
        return [line.split()[1:] for line in self.process.log_text().splitlines() if line.startswith(f"{word} ")]

    def pids(self):
        return [int(pid) for (pid,) in self.lines("started")]

    def wait_for_starts(self, count):
        return wait_until(f"{count} programs to start", lambda: len(self.pids()) == count and self.pids())

    def signals(self, pid):
        return [name for number, name in self.lines("got") if int(number) == pid]

    def wait_for_signal(self, pid, name):
        wait_until(f"the program to get {name}", lambda: name in self.signals(pid))

    def kill(self):
        self.process.popen.kill()
        self.process.popen.wait(60)

    def kill_and_end(self, pid):
        """Return the signals of a recorder that gets SIGTERM after exec was killed."""
        self.kill()
        self.wait_for_signal(pid, "SIGTERM")
        return self.end(pid)

    def end(self, pid):
        """End a recorder, and return the signals that it got before."""
        os.kill(pid, signal.SIGWINCH)
        self.wait_for_signal(pid, "SIGWINCH")
        self.ended.add(pid)
        return self.signals(pid)[:-1]

    def close(self):
        for pid in set(self.pids() if self.process else ()) - self.ended:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGWINCH)


@pytest.fixture
def run(stand):
    with open_site(stand) as site:
        site.start(site.api())
        with contextlib.closing(Run(site)) as run:
            yield run


def start_served(run, *options, wrapper=()):
    """The acknowledgement shows that exec has completed the start."""
    pid = run.start(*options, wrapper=wrapper)
    wait_until("the acknowledgement", run.site.acknowledgements)
    return pid


def change_key(site):
    site.write(key="second")
    site.succeed("rotate", "api")


@pytest.mark.ci
@pytest.mark.parametrize(("options", "wrapper"), [
    pytest.param((), (), id="job"),
    pytest.param(("-restart-signal", "HUP"), (), id="service"),
    pytest.param(("-relay", "PORT=127.0.0.1:@PORT"), (), id="relay"),
    pytest.param((), START_SCRIPT, id="start script"),
    pytest.param((), AS_DAEMON, id="daemon"),
    pytest.param((), GOSU, id="another user", marks=pytest.mark.root),
])
def test_program_of_a_killed_exec_gets_sigterm(run, options, wrapper):
    pid = start_served(run, *(word.replace("@PORT", str(free_port())) for word in options), wrapper=wrapper)
    assert run.kill_and_end(pid) == ["SIGTERM"]


@pytest.mark.ci
def test_successor_of_a_restart_gets_sigterm_too(run):
    old = start_served(run, "-restart-signal", "WINCH", "-restart-delay", "0")
    change_key(run.site)
    _, new = run.wait_for_starts(2)
    run.ended.add(old)
    run.site.wait()
    assert (run.signals(old), run.kill_and_end(new)) == (["SIGWINCH"], ["SIGTERM"])


@pytest.mark.ci
def test_reload_does_not_count_as_a_stop(run):
    pid = start_served(run)
    run.process.popen.send_signal(signal.SIGHUP)
    run.wait_for_signal(pid, "SIGHUP")
    assert run.kill_and_end(pid) == ["SIGHUP", "SIGTERM"]


@pytest.mark.ci
@pytest.mark.parametrize("cause", ["stop", "restart"])
@pytest.mark.parametrize("name", ["SIGTERM", "SIGHUP"])
def test_draining_program_gets_no_further_signal(run, cause, name):
    """Some workers abandon their task at a second signal."""
    pid = start_served(run, "-restart-delay", "0", "-restart-signal", name)
    if cause == "stop":
        run.process.popen.send_signal(signal.Signals[name])
    else:
        change_key(run.site)
    run.wait_for_signal(pid, name)
    run.kill()
    assert run.end(pid) == [name]


@pytest.mark.ci
def test_background_process_of_a_finished_program_is_left_alone(run):
    pid = run.start(wrapper=IN_BACKGROUND)
    assert run.process.popen.wait(60) == 0
    assert run.end(pid) == []


@pytest.mark.ci
def test_killed_exec_ends_a_program_that_ignores_sigterm(run):
    pid = start_served(run, "-kill-after", "1s")
    run.kill()
    wait_until("the program to be killed", lambda: not os.path.exists(f"/proc/{pid}"))
    run.ended.add(pid)


@pytest.mark.quick
@pytest.mark.parametrize("wrapper", [START_SCRIPT, AS_DAEMON], ids=["start script", "daemon"])
def test_restart_waits_for_what_the_program_has_left(run, wrapper):
    old = start_served(run, "-restart-delay", "0", "-kill-after", "5m", wrapper=wrapper)
    change_key(run.site)
    run.wait_for_signal(old, "SIGTERM")
    assert run.pids() == [old] and run.end(old) == ["SIGTERM"]
    run.wait_for_starts(2)
    assert (f"(process {old}), which the program has left running" in run.process.log_text()) == (wrapper is AS_DAEMON)


@pytest.mark.ci
def test_process_is_signalled_only_after_its_parent(run):
    """A pool below a start script must be able to let its workers finish."""
    pool = ("/usr/bin/python3", "-c", f"import subprocess, sys; subprocess.Popen(sys.argv[1:])\n{RECORDER}")
    run.process = run.site.execute("-env", "V=api.key", "--", *START_SCRIPT, *pool, *PROGRAM)
    pids = run.wait_for_starts(2)
    (master,) = (pid for pid in pids if Path(f"/proc/{pid}/task/{pid}/children").read_text())
    (worker,) = set(pids) - {master}
    run.process.popen.terminate()
    run.wait_for_signal(master, "SIGTERM")
    os.kill(worker, signal.SIGHUP)
    run.wait_for_signal(worker, "SIGHUP")
    assert run.end(master) == ["SIGTERM"]
    run.wait_for_signal(worker, "SIGTERM")
    assert run.end(worker) == ["SIGHUP", "SIGTERM"]
    assert run.process.popen.wait(60) == -signal.SIGTERM
