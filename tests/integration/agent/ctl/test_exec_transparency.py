"""Between rotations, a program behaves under leasekeeper exec as it does without it. LIMITS.md lists the differences."""

import contextlib
import os
import pty
import re
import signal
import subprocess
from pathlib import Path

import pytest

from cli import command
from daemons import base_env
from program_site import open_site
from servers import free_port, wait_until

PYTHON = "/usr/bin/python3"
PARENT = Path(__file__).with_name("job_parent.py")
CTRL_C, CTRL_D, CTRL_Z, CTRL_BACKSLASH = b"\x03", b"\x04", b"\x1a", b"\x1c"
# It records each signal. SIGRTMAX is delivered last, so a second copy of another signal would precede it.
RECORDER = """import signal
signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
with open("record", "a", buffering=1) as record:
    print("ready", file=record)
    while (number := signal.sigwait(signal.valid_signals())) != signal.SIGRTMAX:
        print(int(number), file=record)
"""
NOT_FORWARDED = {signal.SIGKILL, signal.SIGSTOP, signal.SIGCHLD}


def descendants(pid):
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split():
            yield int(child)
            yield from descendants(child)


def read_proc(pid, name):
    try:
        return Path(f"/proc/{pid}/{name}").read_text()
    except (FileNotFoundError, ProcessLookupError):
        return ""


class Job:
    """One command below job_parent.py."""

    def __init__(self, kind, directory, words):
        self.kind, self.dir = kind, directory
        self.input, theirs = reversed(os.pipe()) if kind == "service" else pty.openpty()
        (directory / "record").write_text("")
        with (directory / "statuses").open("w") as report:
            self.parent = subprocess.Popen([PYTHON, "-IS", PARENT, str(report.fileno()), kind, *words], cwd=directory, env=base_env(),
                                           stdin=theirs, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
                                           pass_fds=[report.fileno()], start_new_session=True)
        os.close(theirs)
        self.pid = int(wait_until("the parent's fork", lambda: self.lines("statuses"))[0])

    def lines(self, name):
        return (self.dir / name).read_text().split("\n")[:-1]

    def wait_for(self, name, count):
        return wait_until(f"{count} lines in {name}", lambda: len(lines := self.lines(name)) >= count and lines)

    def find(self, name, states="S"):
        """Return the process of that name, once it is in one of these states."""
        pattern = rf"\({name}\) [{states}] "
        return wait_until(f"{name} in state {states}",
                          lambda: next((pid for pid in descendants(self.parent.pid) if re.search(pattern, read_proc(pid, "stat"))), 0))

    def end(self):
        self.parent.wait(60)
        return self.lines("statuses")[1:]

    def close(self):
        for pid in [*descendants(self.parent.pid)]:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        self.parent.wait(60)
        os.close(self.input)


def inherited_state(start):
    job = start("sleep", "600")
    pid = job.find("sleep")
    links = {path.name: re.sub(r"\d+", "N", os.readlink(path)) for path in Path(f"/proc/{pid}/fd").iterdir()}
    return {
        "status": re.findall(r"^(?:Umask|SigBlk|SigIgn|NoNewPrivs|Uid|Gid|Groups):.*", read_proc(pid, "status"), re.MULTILINE),
        "limits": read_proc(pid, "limits"),
        "descriptors": links,
        "directory": os.readlink(f"/proc/{pid}/cwd"),
        "environment": sorted(entry for entry in read_proc(pid, "environ").split("\0") if not entry.startswith(("V=", "PORT="))),
        "has a terminal": read_proc(pid, "stat").split()[6] != "0",
    }


def caught_signals(start):
    job = start(PYTHON, "-IS", "-c", RECORDER)
    for count, number in enumerate(sorted(signal.valid_signals() - NOT_FORWARDED), 1):
        job.wait_for("record", count)
        os.kill(job.pid, number)
    return job.end(), job.lines("record")


def fatal_signals(start):
    endings = []
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGABRT, signal.SIGPIPE, signal.SIGTERM):
        job = start("sleep", "600")
        job.find("sleep")
        os.kill(job.pid, number)
        endings.append(job.end())
    return endings


def own_endings(start):
    return [start("sh", "-c", script).end() for script in ("exit 0", "exit 3", "exit 130", "kill -KILL $$", "kill -SEGV $$")]


def script_without_an_interpreter(start):
    return start("./plain").end()


def standard_input(start):
    job = start("sh", "-c", 'read -r line; echo "$line" >>record')
    os.write(job.input, b"word\n")
    return job.end(), job.lines("record")


def caught_keys(start):
    job = start(PYTHON, "-IS", "-c", RECORDER)
    for count, key in enumerate((CTRL_C, CTRL_BACKSLASH, CTRL_Z), 1):
        job.wait_for("record", count)
        os.write(job.input, key)
    job.wait_for("record", 4)
    os.kill(job.pid, signal.SIGRTMAX)
    return job.end(), job.lines("record")


def interrupt(start):
    job = start("sleep", "600")
    job.find("sleep")
    os.write(job.input, CTRL_C)
    return job.end()


def suspension(start):
    """The reader is a child of the program, and has the terminal again after fg."""
    job = start("sh", "-c", "cat >>record; exit 4")
    for count in (1, 2):
        os.write(job.input, b"word\n")
        job.wait_for("record", count)
        os.write(job.input, CTRL_Z)
        job.wait_for("statuses", 1 + count)
        job.find("cat", "T")
        job.parent.send_signal(signal.SIGUSR1)
        job.find("cat")
    os.write(job.input, CTRL_D)
    return job.end(), job.lines("record")


EVERYWHERE = [inherited_state, caught_signals, fatal_signals, own_endings, script_without_an_interpreter, standard_input]
CASES = {"service": EVERYWHERE, "ssh": [*EVERYWHERE, caught_keys, interrupt],
         "shell": [*EVERYWHERE, caught_keys, interrupt, suspension]}
NEED_THE_TERMINAL = {inherited_state, standard_input, caught_keys, suspension}  # A program under -relay has none.


@pytest.fixture
def site(stand):
    with open_site(stand) as site:
        yield site


@contextlib.contextmanager
def starter(kind, directory, prefix):
    """Yield a function that starts a Job. prefix is a function that returns the words before its program."""
    with contextlib.ExitStack() as jobs:
        yield lambda *words: jobs.enter_context(contextlib.closing(Job(kind, directory, [*prefix(), *words])))


@pytest.mark.parametrize("kind", ["service", "ssh", pytest.param("shell", marks=pytest.mark.quick)])
def test_program_behaves_as_without_exec(site, tmp_path, kind):
    def under_exec(*options):
        return command(site.agent.socket, "exec", "-env", "V=api.key", *options, "--")

    site.start(site.api())
    (tmp_path / "plain").write_text("exit 7\n")
    (tmp_path / "plain").chmod(0o755)
    prefixes = {"direct": lambda: ["env"], "job": under_exec, "relay": lambda: under_exec("-relay", f"PORT=127.0.0.1:{free_port()}")}
    for case in CASES[kind]:
        seen = {}
        for name, prefix in prefixes.items():
            if name == "relay" and kind != "service" and case in NEED_THE_TERMINAL:
                continue
            with starter(kind, tmp_path, prefix) as start:
                seen[name] = case(start)
            assert seen[name] == seen["direct"], f"{case.__name__} differs for a {name}"


@pytest.mark.ci
def test_suspended_job_keeps_its_user_across_a_restart_of_the_agent(site, tmp_path):
    def outlast_the_grace_period():
        site.succeed("rotate", "clock")
        site.wait("-strict", "clock")

    site.start(site.db(), site.db('file "@/clock.json" {}', name="clock", grace="3s"))
    with starter("shell", tmp_path, lambda: command(site.agent.socket, "exec", "-env", "V=db.username", "--")) as start:
        job = start("sh", "-c", 'echo "$V" >>record; exec cat')
        (user,) = job.wait_for("record", 1)
        job.find("cat")
        os.write(job.input, CTRL_Z)
        job.wait_for("statuses", 2)
        site.succeed("rotate", "db")
        outlast_the_grace_period()
        site.agent.stop()
        site.agent.start()
        outlast_the_grace_period()
        assert user in site.stand.users()
        job.parent.send_signal(signal.SIGUSR1)
        site.wait_for_failure("still uses an older version", "db")
        os.write(job.input, CTRL_D)
        assert job.end()[-1] == "ended with 0"
    wait_until("the old user to be dropped", lambda: user not in site.stand.users())


def test_hangup_spares_the_detached_processes_of_a_job(site, tmp_path):
    site.start(site.api())
    with starter("shell", tmp_path, lambda: command(site.agent.socket, "exec", "-env", "V=api.key", "--")) as start:
        job = start("sh", "-c", f'setsid -f {PYTHON} -IS -c "$0"; exec sleep 600', RECORDER)
        job.wait_for("record", 1)
        detached = job.find("python3")
        job.find("sleep")
        os.killpg(job.pid, signal.SIGHUP)
        try:
            assert job.end() == [f"ended with {-signal.SIGHUP}"]
            os.kill(detached, signal.SIGWINCH)
            assert job.wait_for("record", 2) == ["ready", str(int(signal.SIGWINCH))]
        finally:
            os.kill(detached, signal.SIGRTMAX)


def behind_the_relay(site):
    options = ("-env", "V=api.key", "-on-change", "restart", "-relay", f"PORT=127.0.0.1:{free_port()}")
    return lambda: command(site.agent.socket, "exec", *options, "--")


@pytest.mark.parametrize("kind", ["ssh", "shell"])
def test_child_of_a_relayed_server_is_not_suspended_by_the_terminal(site, tmp_path, kind):
    """The masters of gunicorn, Puma and uvicorn handle SIGTTIN and SIGTTOU, and ffmpeg configures and reads its input."""
    script = "trap 'echo signal >>record' TTIN TTOU; stty -echo; stty -echo </dev/tty; cat; echo done >>record"
    site.start(site.api())
    with starter(kind, tmp_path, behind_the_relay(site)) as start:
        job = start("sh", "-c", script)
        assert (job.wait_for("record", 1), job.end()) == (["done"], ["ended with 0"])


def test_keys_reach_a_relayed_server_and_suspend_its_relay(site, tmp_path):
    site.start(site.api())
    with starter("shell", tmp_path, behind_the_relay(site)) as start:
        job = start(PYTHON, "-IS", "-c", RECORDER)
        for count, key in enumerate((CTRL_C, CTRL_BACKSLASH, CTRL_Z), 1):
            job.wait_for("record", count)
            os.write(job.input, key)
        job.wait_for("record", 4)
        job.wait_for("statuses", 2)
        job.parent.send_signal(signal.SIGUSR1)
        job.wait_for("record", 5)
        os.kill(job.pid, signal.SIGRTMAX)
        assert job.end() == [f"suspended by {signal.SIGTSTP}", "ended with 0"]
        assert [*map(int, job.lines("record")[1:])] == [signal.SIGINT, signal.SIGQUIT, signal.SIGTSTP, signal.SIGCONT]


def test_interrupt_stops_the_workers_of_a_relayed_server(site, tmp_path):
    site.start(site.api())
    with starter("ssh", tmp_path, behind_the_relay(site)) as start:
        job = start("sh", "-c", "sleep 600 & exec tail -f /dev/null")
        worker = job.find("sleep")
        job.find("tail")
        os.write(job.input, CTRL_C)
        assert job.end() == [f"ended with {-signal.SIGINT}"]
    assert (read_proc(worker, "stat"), site.alarm()) == ("", "")
