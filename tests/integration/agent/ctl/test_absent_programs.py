"""After the agent's restart, wait names each `exec` that has not reconnected, until it does or exits."""

import os
import signal

import pytest

from program_site import STARTING, open_site
from servers import wait_until

KEY = ("-env", "V=api.key")
ABSENT = "has not reconnected since the agent restarted"


@pytest.fixture
def site(stand):
    with open_site(stand) as site:
        site.start(site.api())
        yield site


def restart_on(site, socket, *blocks):
    assert site.agent.stop() == 0
    site.listener = site.listener.replace(site.agent.socket, socket)
    site.agent.socket = socket
    site.configure(*blocks or [site.api()]).start()


def absent(site, *programs):
    """Return those of the programs that wait names."""
    printed = site.unfinished()
    return [program for program in programs if f"(process {program.pid}) {ABSENT}" in printed]


@pytest.mark.quick
def test_moved_socket_fails_wait_until_it_is_moved_back(site):
    program, socket = site.program(*KEY), site.agent.socket
    for _ in range(2):  # The second stop finds no open stream, so only the saved list can name the program.
        restart_on(site, socket + "2")
        assert absent(site, program) == [program]
        site.succeed("reload")
    wait_until("the start to end", lambda: STARTING not in site.unfinished(), step=0.2)
    (line,) = site.unfinished("api").splitlines()[1:]
    assert line.startswith(f"leasekeeper:   {os.geteuid()}/exec-sh-")
    assert line.endswith(f"{ABSENT}; if the socket's path, group or mode has changed, undo that, "
                         "or give the program access and then restart it")
    assert site.alarm() == ""

    restart_on(site, socket)
    site.wait()
    assert program.running() and site.seen() == ["first"]


def test_program_counts_only_while_it_can_run(site):
    programs = stopped, killed, suspended = [site.program(*KEY, name=name) for name in ("stopped", "killed", "suspended")]
    restart_on(site, site.agent.socket + "2")
    assert absent(site, *programs) == programs

    stopped.stop()
    assert absent(site, *programs) == [killed, suspended]
    killed.send(signal.SIGKILL)
    os.waitid(os.P_PID, killed.pid, os.WEXITED | os.WNOWAIT)  # It remains a zombie.
    assert absent(site, *programs) == [suspended]
    suspended.send(signal.SIGSTOP)
    try:
        site.wait()
    finally:
        suspended.send(signal.SIGCONT)
    assert absent(site, *programs) == [suspended]


def test_refused_program_is_not_blamed_on_the_socket(site):
    site.program(*KEY)
    restart_on(site, site.agent.socket, site.api(name="renamed"))
    assert ABSENT not in site.wait_for_failure("it was removed or is no longer allowed")
    site.reload(site.api())
    site.wait()
