"""Who calls on the agent's socket: units that are none, process ids with another owner, names that are nobody's business, crowds."""

import contextlib
import os
import re
import socket
import subprocess
import time

import pytest

from shared_fixtures import LOG_DIR, finish
from lease_support import CALM, block, run_leasekeeperd
from servers import wait_until
from stand import Stand

with open(os.path.join(os.path.dirname(os.path.abspath(__file__)), "callers.py"), encoding="utf-8") as _f:
    CALLERS = _f.read()


def caller(*words, uid=None, ids=None):
    """Return: the command of one of callers.py, as ourselves or as another user in the app's group."""
    prefix = [] if uid is None else ids.prefix(uid, [ids.app_group])
    return [*prefix, "/usr/bin/python3", "-I", "-c", CALLERS, *map(str, words)]


def answer_of(*words, **kwargs):
    run = subprocess.run(caller(*words, **kwargs), capture_output=True, text=True, check=False, cwd="/", timeout=60)
    assert run.returncode == 0, run.stderr
    return run.stdout.strip()


# Units

def units_folder():
    """Where systemd would make the control groups of system units."""
    for top in ("/sys/fs/cgroup/unified", "/sys/fs/cgroup"):
        if os.path.exists(top + "/cgroup.procs"):
            return top + "/system.slice"
    return "/sys/fs/cgroup/systemd/system.slice"


@pytest.fixture
def units():
    """Two control groups that are called like units: {"good.service": folder, "other.service": folder}, with names of their own."""
    top, made = units_folder(), []
    names = [f"leasekeeper-{word}-{os.getpid()}.service" for word in ("good", "other")]
    try:
        for folder in (top, *(os.path.join(top, name) for name in names)):
            if not os.path.exists(folder):
                os.mkdir(folder)
                made.append(folder)
    except OSError as e:
        pytest.skip(f"no control group can be made here: {e}")
    yield [os.path.join(top, name) for name in names]
    for folder in reversed(made):
        with contextlib.suppress(OSError):
            wait_until("its last process to go", lambda f=folder: not open(f + "/cgroup.procs", encoding="ascii").read())
            os.rmdir(folder)


@pytest.mark.fault(38, 39, 40)
@pytest.mark.root
def test_a_unit_is_the_process_that_connected(stand, units):
    """Not who has its pid now, nor who was left its connection; and each refusal is counted and logged."""
    good, other = units
    stand.provision(**CALM)
    agent = stand.make_agent(secrets=f'secret "unit" {{ path = "{stand.names.kv1_path}"\n'
                                     f'allow {{ unit = "{os.path.basename(good)}" }} }}\n').start()

    def refused():
        return int(re.search(r"^leasekeeper_reads_denied_total (\d+)", agent.metrics(), re.M)[1])
    before = refused()
    assert answer_of("oneself", agent.socket, "unit", good) == "200"
    assert answer_of("oneself", agent.socket, "unit", other) == "403"
    assert answer_of("heir", agent.socket, "unit", good) == "403", "a process that is gone has a unit"
    assert answer_of("heir", agent.socket, "unit", other, good) == "403", "a unit came by its pid"
    assert refused() == before + 3
    assert f"denied name=unit uid={os.geteuid()} unit={os.path.basename(other)}" in agent.process.log_text()
    if agent.status()["kernel"]["peerpidfd"]:
        assert answer_of("heir", agent.socket, "unit", other, good, agent.process.pid) == "403", "a unit came by its pid, unseen"


# Names

SPELLINGS = ("{}", "../{}", "..%2f{}", "%2e%2e/secrets/{}", "{}/..", "./{}", "{}/", "{}%00", "{}%00.json", "{}%20", "{}%ff",
             "%7b{}%7d", "{}?consumer=../x", "{}/ack")


@pytest.mark.fault(44)
@pytest.mark.root
def test_no_answer_tells_which_names_there_are(stand):
    """A secret without a rule for the caller and one that does not exist, in all spellings, are answered alike."""
    stand.provision(**CALM)
    agent = stand.make_agent(secrets=block(stand, "kept", stand.names.kv2_path, user=stand.ids.agent)).start()
    folder, _, there = stand.names.kv2_path.rpartition("/")
    pairs = [(f"{base}/{spelling}", names) for spelling in SPELLINGS
             for base, names in (("/agent/v1/secrets", ("kept", "none")), ("/v1/" + folder, (there, "none")))]
    for peer in (stand.app_peer, stand.stranger):
        answers = peer.ask_all(agent.socket, [("GET", target.format(name), None) for target, names in pairs for name in names])
        for i, (target, names) in enumerate(pairs):
            first, second = ((a.status, a.text.replace(name, "NAME")) for a, name in zip(answers[2 * i:], names))
            assert first == second and first[0] in (400, 403, 404, 405), target


# The socket's place

def symlink_to_a_file(agent, _):
    target = os.path.join(agent.run_dir, "victim")
    with open(target, "w", encoding="ascii") as f:
        f.write("of somebody else")
    os.symlink(target, agent.socket)


def symlink_to_nothing(agent, _):
    os.symlink(os.path.join(agent.run_dir, "made-by-the-agent"), agent.socket)


def open_folder(agent, _):
    os.chmod(agent.run_dir, 0o777)


def living_socket(agent, ids):
    s = socket.socket(socket.AF_UNIX)
    s.bind(agent.socket)
    s.listen()
    os.chown(agent.socket, ids.stranger, -1)
    return s


@pytest.mark.fault(43)
@pytest.mark.root
@pytest.mark.parametrize("trap", [symlink_to_a_file, symlink_to_nothing, open_folder, living_socket])
def test_a_socket_path_that_is_a_trap_is_refused(stand, trap):
    """The start ends, names the path, and changes nothing there."""
    stand.provision(**CALM)
    agent = stand.make_agent()
    held = trap(agent, stand.ids)
    before = {name: os.lstat(os.path.join(agent.run_dir, name)) for name in os.listdir(agent.run_dir)}
    agent.start(ready=False)
    assert agent.process.popen.wait(20) == 1
    assert agent.socket in agent.process.log_text() or agent.run_dir in agent.process.log_text()
    for name, was in before.items():
        now = os.lstat(os.path.join(agent.run_dir, name))
        assert (now.st_ino, now.st_mode, now.st_uid, now.st_mtime) == (was.st_ino, was.st_mode, was.st_uid, was.st_mtime), name
    assert "made-by-the-agent" not in os.listdir(agent.run_dir)
    code, _ = run_leasekeeperd(agent, "-check")
    assert code == 1 or held, "-check accepts it"
    agent.process = None


# Crowds

def cpu_seconds(agent):
    """Read the CPU clock of the process (see clock_getcpuclockid(3)), which does not count the time that it waits for a processor."""
    return time.clock_gettime(~agent.process.pid << 3 | 2)


@pytest.fixture
def control(request, scratch, pair):
    """A second stand, which no crowd visits."""
    stand = Stand(scratch, pair, LOG_DIR)
    yield stand
    finish(request, stand)


@pytest.mark.fault(41)
@pytest.mark.root
def test_a_thousand_idle_clients_slow_nobody_down(stand, control):
    """
    While the idle clients, one that reads nothing and one that sends a byte a second are connected, every read is answered, and costs
    at most twice the CPU time that it costs an agent without them. The reader alternates between the agents, and both run on the
    same processor, so other work on the machine affects both alike.
    """
    agent, other, ids = stand.provision(**CALM).start_agent(), control.provision(**CALM).start_agent(), stand.ids
    for each in (agent, other):
        os.sched_setaffinity(each.process.pid, {min(os.sched_getaffinity(0))})
    with subprocess.Popen(caller("crowd", agent.socket, 1000, uid=ids.stranger, ids=ids), stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, text=True, cwd="/") as crowd:
        assert crowd.stdout.readline().strip() == "1000"
        # Connections are accepted in order, so the agent has accepted the crowd once it answers this request.
        agent.status()
        before = cpu_seconds(agent), cpu_seconds(other)
        answer_of("pace", "db", 2000, agent.socket, other.socket, uid=ids.app, ids=ids)
        among, alone = cpu_seconds(agent) - before[0], cpu_seconds(other) - before[1]
        assert "leasekeeper_build_info" in agent.metrics()
        assert crowd.poll() is None
        crowd.stdin.close()
    print(f"CPU seconds: {among:.3f} among the crowd, {alone:.3f} alone")
    assert among <= 2 * alone
