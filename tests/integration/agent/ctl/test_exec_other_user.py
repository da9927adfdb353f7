"""A program that changes its user, as under sudo or gosu, counts as a service only if a port is proven to be its own."""

import os
import pathlib
import signal
import socket

import pytest

from cli import command
from daemons import base_env
from program_site import open_site
from servers import Process, free_port, wait_until

pytestmark = pytest.mark.root

STOPPED = 75
PYTHON = "/usr/bin/python3"
NOBODY, STRANGER = 65534, 65533
# Its arguments are a port, and the users that it becomes before and after it listens. A process that changes its user by itself
# cannot be inspected by that user, so only its cgroup remains as evidence, as for an unprivileged exec that runs sudo.
LISTENER = """import os, signal, socket, sys
port, before, after = map(int, sys.argv[1:4])
os.seteuid(before)
server = socket.create_server((sys.argv[4], port), family=socket.AF_INET6 if ":" in sys.argv[4] else socket.AF_INET)
if os.geteuid() != after:
    os.seteuid(0)
    os.setuid(after)
print("started with", os.environ.get("V"), flush=True)
signal.pause()
"""
# As in a container, root may not inspect the processes of other users.
WITHOUT_PTRACE = ["setpriv", "--bounding-set=-sys_ptrace"]


def listener(port, user, binds_as_root=False, host="127.0.0.1"):
    return [PYTHON, "-c", LISTENER, str(port), str(0 if binds_as_root else user), str(user), host]


def gosu(port, user):
    return ["setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups", *listener(port, user)]


def is_open(port):
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", port)) == 0


@pytest.fixture
def cgroup(stand):
    """Return the words that run a command in a new cgroup, as a unit or a container does."""
    mounts = [line.split() for line in pathlib.Path("/proc/self/mounts").read_text().splitlines()]
    top = next((fields[1] for fields in mounts if fields[2] == "cgroup2"), None)
    if not top or not os.access(top, os.W_OK):
        pytest.skip("no cgroup can be created here")
    directory = pathlib.Path(top, f"leasekeeper-exec-{os.getpid()}")
    directory.mkdir()
    yield ["sh", "-c", 'echo $$ >"$0" && exec "$@"', str(directory / "cgroup.procs")]
    for pid in (directory / "cgroup.procs").read_text().split():
        os.kill(int(pid), signal.SIGKILL)
    wait_until("the cgroup to be empty", lambda: "populated 0" in (directory / "cgroup.events").read_text())
    directory.rmdir()


@pytest.fixture
def site(stand):
    with open_site(stand) as site:
        site.start(site.api())
        yield site


def start(site, words):
    process = Process("program", words, site.agent.dir / f"program-{len(site.programs)}.log", base_env())
    site.programs.append(process)
    process.wait_for("the program to start", lambda: "started with" in process.log_text())
    return process


def under_exec(site, *program):
    return [*WITHOUT_PTRACE, *command(site.agent.socket, "exec", "-env", "V=api.key", "--", *program)]


def is_restarted(site, process):
    site.write(key="second", other="first")
    site.succeed("rotate", "api")
    process.wait_for("a restart or a stop", lambda: "secrets have changed" in process.log_text())
    if "restarting" in process.log_text():
        process.wait_for("the second start", lambda: "started with second" in process.log_text())
        return True
    assert (process.popen.wait(60), process.log_text().count("started with")) == (STOPPED, 1)
    return False


@pytest.mark.parametrize("program", [gosu, listener])
def test_job_runs_once_although_others_open_ports(site, program):
    job = start(site, under_exec(site, *program(0, NOBODY)))
    for user in (0, NOBODY, STRANGER):
        start(site, gosu(free_port(), user))
    assert not is_restarted(site, job)


def test_server_under_gosu_is_restarted_beside_a_server_of_its_user(site):
    port = free_port()
    shell = start(site, ["sh", "-c", '"$@"; exit', "sh", "setpriv", "--pdeathsig", "TERM", *under_exec(site, *gosu(port, NOBODY))])
    start(site, gosu(free_port(), NOBODY))
    assert is_restarted(site, shell)

    # Having inspected the server as its user, exec has its own IDs and its parent-death signal again.
    pid = int(pathlib.Path(f"/proc/{shell.pid}/task/{shell.pid}/children").read_text())
    assert "Uid:\t0\t0\t0\t0\nGid:\t0\t0\t0\t0\n" in pathlib.Path(f"/proc/{pid}/status").read_text()
    shell.popen.kill()
    wait_until("the server to be stopped", lambda: not is_open(port))


@pytest.mark.parametrize("options", [{}, {"binds_as_root": True}, {"host": "::1"}], ids=["user", "root", "IPv6"])
def test_cgroup_proves_the_port_of_a_server(cgroup, site, options):
    server = start(site, [*cgroup, *under_exec(site, *listener(free_port(), NOBODY, **options))])
    start(site, gosu(free_port(), NOBODY))
    start(site, [*cgroup, *WITHOUT_PTRACE, *listener(free_port(), 0)])
    assert is_restarted(site, server)


def test_cgroup_proves_the_port_of_a_nested_exec(cgroup, site):
    inner = command(site.agent.socket, "exec", "-env", "W=api.other", "-listen", f"127.0.0.1:{free_port()}", "--",
                    "sh", "-c", 'exec 3<&-; echo "started with $V"; exec sleep 600')
    assert is_restarted(site, start(site, [*cgroup, *under_exec(site, *inner)]))


@pytest.mark.parametrize("neighbour", ["outside", "same user", "other user", "root", "former root", "invisible"])
def test_cgroup_does_not_give_a_job_the_port_of_a_neighbour(cgroup, site, neighbour):
    namespace = ["unshare", "--pid", "--fork", "--kill-child", "--mount-proc"] if neighbour == "invisible" else []
    job = start(site, [*cgroup, *namespace, *under_exec(site, *listener(0, NOBODY))])
    user = {"other user": STRANGER, "former root": STRANGER, "root": 0}.get(neighbour, NOBODY)
    words = [*WITHOUT_PTRACE, *listener(free_port(), user, binds_as_root=neighbour == "former root")]
    start(site, words if neighbour == "outside" else [*cgroup, *words])
    assert not is_restarted(site, job)
