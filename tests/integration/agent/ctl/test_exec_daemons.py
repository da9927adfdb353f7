"""leasekeeper exec as process 1 of a container, with a program that leaves processes outside its process group."""

import os
import signal
import subprocess
from pathlib import Path

import pytest

from daemons import bin_dir
from servers import wait_until
from test_exec_relay import OVERLAP, SERVER, Service

pytestmark = pytest.mark.root

CONTAINER = ("unshare", "--pid", "--fork", "--kill-child", "--mount-proc")
# The daemon has a session of its own, has lost its parent, and shows its database user only in its arguments.
DAEMON = "setsid -f env -i sh -c '{}; echo >>daemons; while :; do sleep 0.05; done' daemon \"$USERNAME\""


def children(pid):
    return [int(child) for child in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]


class Container(Service):
    """A start script that starts a daemon and then the server."""

    def boot(self, *options, daemon=":", script=DAEMON, prefix=CONTAINER):
        script = f"{script.format(daemon)}\nexec /usr/bin/python3 -B {SERVER}"
        user = self.start(*options, prefix=prefix, program=("sh", "-c", script))
        self.wait_for_daemons(1)
        return user

    def wait_for_daemons(self, count):
        wait_until("the daemon", lambda: (self.dir / "daemons").exists() and len((self.dir / "daemons").read_text()) == count)

    def process_1(self):
        return children(self.process.pid)[0]

    def processes(self, name):
        """Return {PID: last argument} of the shells of that name, without their forked copies."""
        found, pending = {}, children(self.process.pid)
        while pending:
            pid = pending.pop()
            try:
                words = Path(f"/proc/{pid}/cmdline").read_text().split("\0")
                if words[-3:-2] == [name]:
                    found[pid] = words[-2]
                else:
                    pending += children(pid)
            except (FileNotFoundError, ProcessLookupError):
                pass
        return found

    def replace(self, old):
        """Rotate, and return the new user once the old one is revoked."""
        self.rotate()
        new = self.wait_for_switch(old)
        self.wait_for_daemons(len(self.starts()))
        wait_until("the revocation", lambda: self.stand.users() == {new})
        return new

    def daemon_users(self):
        return sorted(self.processes("daemon").values())


@pytest.fixture
def container(stand, tmp_path):
    container = Container(stand, tmp_path).start_agent()
    yield container
    if container.process:
        container.process.stop(signal.SIGKILL)
        print(container.process.log_text())


@pytest.mark.parametrize("options", [(), OVERLAP], ids=["restart", "overlap"])
def test_restart_stops_only_the_daemon_of_the_old_program(container, options):
    user = container.boot(*options, daemon='trap "echo $1 >>terminated; exit" TERM')
    # As after docker exec, one session is still open, and process 1 adopts what another has left.
    visitor = ["sh", "-c", "while :; do sleep 0.05; done", "visitor"]
    enter = ["nsenter", "--pid", "--target", str(container.process_1())]
    subprocess.run([*enter, "setsid", "-f", *visitor, "orphan"], check=True)
    with subprocess.Popen([*enter, "cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as session:
        orphan = wait_until("the orphan", lambda: container.processes("visitor"))
        users = [user]
        for _ in range(2):
            users.append(container.replace(users[-1]))
            assert container.daemon_users() == users[-1:]
        assert (container.dir / "terminated").read_text().split() == users[:-1]
        assert container.processes("visitor") == orphan
        assert session.communicate(b"alive")[0] == b"alive"
    assert "killing" not in container.process.log_text()


def test_daemon_keeps_its_lease_until_it_has_exited(container):
    old = container.boot("-kill-after", "5m", daemon='trap "touch told" TERM')
    (daemon,) = container.processes("daemon")
    container.rotate()
    wait_until("the signal", (container.dir / "told").exists)
    assert old in container.stand.users() and len(container.starts()) == 1
    os.kill(daemon, signal.SIGKILL)
    assert container.wait_for_switch(old)


def test_daemon_that_ignores_sigterm_is_killed(container):
    new = container.replace(container.boot("-kill-after", "1s", daemon='trap "" TERM'))
    assert container.daemon_users() == [new]


def test_no_kill_group_spares_the_daemon(container):
    old = container.boot("-no-kill-group")
    new = container.replace(old)
    assert container.daemon_users() == sorted([old, new])


def test_daemon_that_may_not_be_signalled_is_named_and_not_waited_for(container):
    old = container.boot("-kill-after", "5m", prefix=(*CONTAINER, "setpriv", "--bounding-set=-kill"),
                         script="setsid -f setpriv --reuid=65534 sleep 600; echo >>daemons")
    container.replace(old)
    assert "cannot stop sleep" in container.process.log_text()


def test_program_inherits_its_listening_socket(container):
    script = 'test "$LISTEN_PID" = $$ && test -S /proc/$$/fd/3 && exit 7'
    client = [os.path.abspath(f"{bin_dir()}/leasekeeper"), "-socket", container.stand.agent.socket]
    words = ["exec", "-env", "USERNAME=db.username", "-listen", f"127.0.0.1:{container.port}", "--", "sh", "-c", script]
    assert subprocess.run([*CONTAINER, *client, *words], check=False, timeout=60).returncode == 7


def test_stop_lets_the_daemon_finish(container):
    container.boot("-kill-after", "5m", daemon='trap "touch finished; exit" TERM')
    os.kill(container.process_1(), signal.SIGTERM)
    assert container.exit_status() == 128 + signal.SIGTERM and (container.dir / "finished").exists()


@pytest.mark.parametrize(("script", "status"), [
    ("setsid -f sleep 600; exit 7", 7),
    ("kill -TERM $PPID; exit 8", 8),
    ("until grep -q lk-reaper /proc/$PPID/comm; do :; done; kill -KILL $PPID; "
     "while [ -e /proc/$PPID ]; do sleep 0.05; done; exit 9", 9),
], ids=["exit", "signalled reaper", "killed reaper"])
def test_status_of_the_program_is_passed_on(container, script, status):
    container.launch(prefix=CONTAINER, program=("sh", "-c", script))
    assert container.exit_status() == status


def test_missing_program_is_reported(container):
    container.launch(prefix=CONTAINER, program=("no-such-program",))
    assert container.exit_status() == 127
    assert "no-such-program cannot be run" in container.process.log_text()
