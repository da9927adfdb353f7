"""What the machine denies: memory that is locked, random numbers, /proc. And what it must not give: cores, other processes' memory."""

import os
import shutil
import signal
import subprocess
import tempfile

import pytest

from scene import secret
from lease_support import CALM, accessor, user_of
import oracle
from oracle import SANITIZED, no_sanitizer
from servers import wait_until
from secret_search import helper_of


# Denied

@pytest.mark.fault(32)
@pytest.mark.root
def test_no_memory_may_be_locked_and_swap_is_on(scene):
    """Nothing is locked; that secrets could reach a disk is said in the log and in the status."""
    swaps = os.path.join(scene.agent.conf, "swaps")
    with open(swaps, "w", encoding="ascii") as f:
        f.write("Filename\t\t\t\tType\t\tSize\t\tUsed\t\tPriority\n/dev/sda2\t\t\t\tpartition\t1048572\t\t0\t\t-2\n")
    os.chmod(swaps, 0o644)
    scene.agent.before = ["prlimit", "--memlock=0:0", "unshare", "-m", "/bin/sh", "-c",
                          f'mount --bind {swaps} /proc/swaps && exec "$@"', "sh"]
    scene.start(secret("db"))
    assert scene.data("db")
    scene.wait_log("swap is on and this tmpfs may be swapped out: secrets could reach a disk")
    status = scene.agent.status()
    assert status["kernel"]["swap"] and any("swap is on" in w for w in status["warnings"])


# Loaded by python3 -c, which becomes the program: getrandom(2) is answered ENOSYS, as by a kernel that has none.
DENY = """
import ctypes, os, struct, sys
number = {"x86_64": 318, "aarch64": 278}[os.uname().machine]
program = struct.pack("HBBI" * 4, 0x20, 0, 0, 0, 0x15, 0, 1, number, 0x06, 0, 0, 0x00050000 | 38, 0x06, 0, 0, 0x7fff0000)
filters = ctypes.create_string_buffer(program)
libc = ctypes.CDLL(None, use_errno=True)
libc.prctl(38, 1, 0, 0, 0)
if libc.prctl(22, 2, struct.pack("HxxxxxxP", 4, ctypes.addressof(filters)), 0, 0):
    sys.exit("no filter: " + os.strerror(ctypes.get_errno()))
os.execvp(sys.argv[1], sys.argv[1:])
"""
WITHOUT_GETRANDOM = ["/usr/bin/python3", "-I", "-c", DENY]
WITHOUT_PROC = ["unshare", "-m", "/bin/sh", "-c", 'mount -t tmpfs none /proc && exec "$@"', "sh"]


@pytest.mark.fault(37)
def test_an_agent_without_getrandom(scene):
    """It names the reason and ends: without it no file of the state has a name that nobody guesses."""
    scene.agent.before = WITHOUT_GETRANDOM
    scene.start(secret("db"), ready=False)
    assert scene.agent.process.popen.wait(20) == 1
    assert "random" in scene.agent.process.log_text()
    assert scene.count("database/creds/*") == 0
    scene.agent.process = None


@pytest.mark.fault(37)
@pytest.mark.root
@no_sanitizer("a sanitizer reads /proc/self/maps")
def test_an_agent_without_proc(scene):
    """It serves those whom the kernel names by user; who has a rule by unit alone gets nothing, for nobody can tell his."""
    scene.agent.before = WITHOUT_PROC
    by_unit = secret("unit").replace(f'user = "{os.geteuid()}"', 'unit = "cron.service"')
    scene.start(secret("db"), by_unit)
    assert scene.data("db")
    assert scene.read("unit").status == 403
    scene.rotate("db")


@pytest.mark.fault(37)
@pytest.mark.root
def test_notesd_without_getrandom_or_proc(stand):
    """Without /proc it serves; without random numbers it ends and says why."""
    app = stand.start(CALM)
    app.stop()
    if not SANITIZED:
        app.before = WITHOUT_PROC
        app.start().add("a note")
        app.stop()
    app.before = WITHOUT_GETRANDOM
    app.start(ready=False)
    process, app.process = app.process, None
    assert process.popen.wait(20) == 1 and "random" in process.log_text()


# Not given

TRACE = """
import ctypes, sys
libc = ctypes.CDLL(None, use_errno=True)
for pid in map(int, sys.argv[1:]):
    attached = libc.ptrace(16, pid, None, None) == 0
    readable = []
    for name in ("mem", "environ", "maps", "fd/0"):
        try:
            open(f"/proc/{pid}/{name}", "rb").close()
            readable.append(name)
        except OSError:
            pass
    print(pid, int(attached), ",".join(readable))
"""


def trace(stand, uid, *pids):
    """Return: {pid: (could a process of that user trace it, what it could open of /proc/PID)}."""
    run = subprocess.run([*stand.ids.prefix(uid), "/usr/bin/python3", "-I", "-c", TRACE, *map(str, pids)], capture_output=True,
                         text=True, check=True, cwd="/")
    rows = [line.split(" ") for line in run.stdout.splitlines()]
    return {int(pid): (attached == "1", names) for pid, attached, names in rows}


@pytest.mark.fault(35)
@pytest.mark.root
@no_sanitizer("its leak checker must trace the process")
def test_the_same_user_can_neither_trace_nor_read_the_daemons(stand):
    """A process of their own user may do it to another of its own; not to them, nor to the agent's helper."""
    stand.start(CALM)
    agent, app = stand.agent.process.pid, stand.app.process.pid
    for uid, pids in ((stand.agent.uid, (agent, helper_of(stand.agent))), (stand.app.uid, (app,))):
        with subprocess.Popen([*stand.ids.prefix(uid), "sleep", "60"], cwd="/") as other:
            wait_until("sleep to run", lambda: "sleep" in os.readlink(f"/proc/{other.pid}/exe"))
            seen = trace(stand, uid, other.pid, *pids)
            other.kill()
        assert seen.pop(other.pid)[1] == "mem,environ,maps,fd/0", "this test cannot tell"
        assert set(seen.values()) == {(False, "")}


def dumping_in(folder):
    """Return: words before a command: its core file would lie there."""
    return ["/bin/sh", "-c", f'cd {folder} && ulimit -c unlimited && exec "$@"', "sh"]


@pytest.mark.fault(35, recovers=False)
@pytest.mark.root
@no_sanitizer("a sanitizer catches the signals")
def test_a_crash_leaves_no_core(stand):
    """Where a program that does not care leaves one."""
    stand.start(CALM)
    folder = tempfile.mkdtemp(prefix="leasekeeper-core.")
    os.chmod(folder, 0o777)
    try:
        careless = subprocess.run([*dumping_in(folder), *stand.ids.prefix(stand.ids.app), "/bin/sh", "-c", "kill -SEGV $$"],
                                  check=False)
        assert careless.returncode == -signal.SIGSEGV
        cores = os.listdir(folder)
        if not cores:
            pytest.skip("this machine's kernel gives cores to a program")
        os.unlink(os.path.join(folder, cores[0]))
        for part, start, number in ((stand.app, stand.app.start, signal.SIGABRT), (stand.agent, stand.agent.launch, signal.SIGSEGV)):
            part.stop()
            part.before = dumping_in(folder)
            start()
            part.wait_ready()
            if part is stand.agent:
                os.kill(helper_of(part), signal.SIGSEGV)
                wait_until("its helper's end", lambda: "helper" in part.ask("GET", "/agent/v1/health").text)
            process, part.process = part.process, None
            process.send(number)
            assert process.popen.wait(20) == -number
            assert not os.listdir(folder), process.name
    finally:
        shutil.rmtree(folder)


@pytest.mark.fault(36)
def test_errors_say_no_password(stand):
    """At the most talkative level, while the database and Vault refuse what they can; the oracle reads it all."""
    stand.provision(**CALM).start_agent(log_level="trace", grace="1s", mint_burst=10)
    stand.start_app("--db-wait", "2s")
    app, table = stand.app, f"`{stand.names.database}`.notes"
    asked = []
    # A refused user is replaced and then dropped by Vault, at a time of its own: hence IF EXISTS.
    for wrong, right in ((f"RENAME TABLE {table} TO {table}_away", f"RENAME TABLE {table}_away TO {table}"),
                         ("ALTER USER IF EXISTS {0} ACCOUNT LOCK", "ALTER USER IF EXISTS {0} ACCOUNT UNLOCK"),
                         ("DROP USER IF EXISTS {0}", "SELECT 1")):
        name = user_of(stand)
        user = f"'{name}'@'%'"
        stand.mariadb.sql(wrong.format(user))
        if "USER" in wrong:
            stand.mariadb.kill_user(name)
        asked += [app.ask("POST", "/api/v1/notes", {"text": "a note"}), app.ask("GET", "/api/v1/notes")]
        stand.mariadb.sql(right.format(user))
    token = accessor(stand)
    stand.vault.write("auth/token/revoke-accessor", {"accessor": token})
    stand.agent.ask("POST", "/agent/v1/rotate")
    wait_until("another token", lambda: accessor(stand) not in ("", token))
    wait_until("notesd to write", lambda: app.ask("POST", "/api/v1/notes", {"text": "a note"}).status == 201, 30, 0.1)
    assert any(answer.status >= 500 for answer in asked), "nothing failed: this test shows nothing"
    oracle.check_texts({"answers": "".join(answer.text for answer in asked)}, oracle.secrets_of(stand))
