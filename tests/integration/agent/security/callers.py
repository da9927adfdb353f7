"""Callers of the agent's socket that are not what they seem, or are too many. Passed to python3 -c, so that any user can run it."""

import os
import select
import signal
import socket
import sys
import time

REQUEST = b"GET /agent/v1/secrets/%s HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"


def status(s, name):
    """Return: what a request on this connection is answered."""
    s.sendall(REQUEST % name.encode())
    return int(s.recv(65536).split()[1])


def fork(work):
    """Runs work in a child. Return: its pid, once it has said that it is there."""
    ready, tell = os.pipe()
    pid = os.fork()
    if pid == 0:
        work(tell)
        os._exit(0)
    os.close(tell)
    os.read(ready, 1)
    os.close(ready)
    return pid


def enter(unit):
    with open(unit + "/cgroup.procs", "w", encoding="ascii") as f:
        f.write(str(os.getpid()))


def take_pid(pid, unit):
    """Makes a process with that pid, in that unit, which lives on. Return: was it free? Others fork, too, and may keep it."""
    def live(tell):
        if os.getpid() == pid:
            enter(unit)
            os.write(tell, b"x")
            time.sleep(60)
    for _ in range(200):
        with open("/proc/sys/kernel/ns_last_pid", "w", encoding="ascii") as f:
            f.write(str(pid - 1))
        child = fork(live)
        if child == pid:
            return True
        os.waitpid(child, 0)
    return False


def inherit(path, unit, unit_of_next):
    """A process of that unit connects and ends. Return: its connection, its pid, and has a process of unit_of_next got that, too?"""
    s = socket.socket(socket.AF_UNIX)

    def connect(tell):
        enter(unit)
        s.connect(path)
        os.write(tell, b"x")
    pid = fork(connect)
    os.waitpid(pid, 0)
    return s, pid, not unit_of_next or take_pid(pid, unit_of_next)


def heir(path, name, unit, unit_of_next="", agent=""):
    """
    Asks for a secret on a connection that somebody else, who is gone, has made. agent: its pid; it is stopped from before the
    connection until another process has the pid of who made it. Prints the status.
    """
    for _ in range(10):
        if agent:
            os.kill(int(agent), signal.SIGSTOP)
        try:
            s, pid, is_taken = inherit(path, unit, unit_of_next)
        finally:
            if agent:
                os.kill(int(agent), signal.SIGCONT)
        if is_taken:
            break
    else:
        sys.exit("no pid could be taken")
    print(status(s, name), flush=True)
    if unit_of_next:
        os.kill(pid, signal.SIGKILL)


def oneself(path, name, unit):
    """We are of that unit, connect and ask. Prints the status."""
    enter(unit)
    s = socket.socket(socket.AF_UNIX)
    s.connect(path)
    print(status(s, name), flush=True)


def crowd(path, number):
    """So many connections that say nothing, one that reads nothing, one that sends a byte each second. Until our input ends."""
    deaf, slow = socket.socket(socket.AF_UNIX), socket.socket(socket.AF_UNIX)  # first: later their user has no place left
    deaf.connect(path)
    deaf.sendall(b"GET /agent/v1/metrics HTTP/1.1\r\nHost: x\r\n\r\n" * 20)
    slow.connect(path)
    held = []
    for _ in range(int(number)):
        s = socket.socket(socket.AF_UNIX)
        s.setblocking(False)
        try:
            s.connect(path)
        except BlockingIOError:  # the backlog is full: the agent is taking them
            time.sleep(0.001)
        held.append(s)
    print(len(held), flush=True)
    for byte in b"GET /agent/v1/health HTTP/1.1\r\n" * 100:
        try:
            slow.sendall(bytes([byte]))
        except OSError:  # it was closed, and comes again
            slow.close()
            slow = socket.socket(socket.AF_UNIX)
            slow.connect(path)
        if select.select([0], [], [], 1)[0]:
            return


def pace(name, number, *paths):
    """
    Reads a secret so many times from each agent, by turns and on a connection of its own each time. Prints a line for each agent:
    the median and the 99th percentile, in ms.
    """
    taken = {path: [] for path in paths}
    for path in paths * int(number):
        began = time.perf_counter()
        with socket.socket(socket.AF_UNIX) as s:
            s.settimeout(10)
            s.connect(path)
            if status(s, name) != 200:
                sys.exit("it was refused")
        taken[path].append(time.perf_counter() - began)
    for times in taken.values():
        print(*(1000 * sorted(times)[len(times) * percent // 100] for percent in (50, 99)), flush=True)


if __name__ == "__main__":
    {"heir": heir, "oneself": oneself, "crowd": crowd, "pace": pace}[sys.argv[1]](*sys.argv[2:])
