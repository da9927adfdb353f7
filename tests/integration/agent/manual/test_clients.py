"""The example clients do what they show: they watch, swap, acknowledge, and survive the agent's restart."""

import os
import signal
import subprocess
import threading

import pytest
from lease_support import status_of
from servers import wait_until
from stand import TOP

MINIMAL = os.path.join(TOP, "build", "san", "docs", "examples", "minimal")
CALM = {"default_ttl": "1h", "max_ttl": "24h"}


class Client:
    """One of docs/examples under the app's user id. Its lines are read as they come."""

    def __init__(self, stand, words, program=None):
        self.lines, self.errors = [], []
        self._popen = subprocess.Popen([*stand.scratch.ids.prefix(stand.scratch.ids.app), *words], stdin=program,
                                       stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, cwd="/")
        self._threads = [threading.Thread(target=self._read, args=(self._popen.stdout, self.lines), daemon=True),
                         threading.Thread(target=self._read, args=(self._popen.stderr, self.errors), daemon=True)]
        for thread in self._threads:
            thread.start()

    @staticmethod
    def _read(stream, lines):
        for line in stream:
            lines.append(line)

    def versions(self):
        return [int(line.split()[2]) for line in list(self.lines) if line.startswith("using version")]

    def stop(self, signo=signal.SIGTERM):
        """Return: its exit code."""
        self._popen.send_signal(signo)
        code = self._popen.wait(20)
        for thread in self._threads:
            thread.join()
        return code


@pytest.mark.quick
def test_the_example_consumer_swaps_and_acknowledges(stand):
    agent = stand.provision(**CALM).start_agent(grace="5m")
    with open(os.path.join(TOP, "docs", "examples", "consumer.py"), encoding="utf-8") as program:
        consumer = Client(stand, ["/usr/bin/python3", "-I", "-", agent.socket, "db", "example-1"], program)
    try:
        first = agent.versions()["db"]
        wait_until("the first version", lambda: consumer.versions() == [first])
        before = stand.users()
        assert agent.ask("POST", "/agent/v1/rotate/db").status == 202
        wait_until("the next version", lambda: consumer.versions() == [first, first + 1])
        # It is the only reader and has acknowledged: the old user goes long before its grace period is over.
        wait_until("the old user gone", lambda: not before & stand.users())
        agent.stop(signal.SIGKILL)
        agent.launch()
        agent.wait_ready()
        wait_until("the same version again", lambda: consumer.versions() == [first, first + 1, first + 1])
    finally:
        consumer.stop(signal.SIGKILL)


@pytest.mark.ci("it needs a minimum number of queries")
def test_the_minimal_program_lives_on_a_rotating_login(stand):
    """Three sessions of 160 lines of C, under the sanitizers: rotations and a killed agent cost them no query."""
    agent = stand.provision(**CALM).start_agent(mint_burst=12, grace="5m")
    clients = [Client(stand, [MINIMAL, agent.socket, "db", "dbinfo", f"minimal-{n}"]) for n in range(3)]
    try:
        first = agent.versions()["db"]
        wait_until("the first version", lambda: all(c.versions() == [first] for c in clients))
        for turn in range(1, 4):
            before = stand.users()
            assert agent.ask("POST", "/agent/v1/rotate/db").status in (202, 429)  # what has to wait comes by itself
            wait_until("the next version", lambda: all(c.versions()[-1] == first + turn for c in clients))
            wait_until("the old user gone", lambda: not before & stand.users())
            if turn == 1:
                wait_until("the agent to know it gone", lambda: status_of(agent, "db")["state"] == "valid")
                agent.stop(signal.SIGKILL)
                wait_until("the agent missed", lambda: all("the agent is away" in "".join(c.errors) for c in clients))
                agent.launch()
                agent.wait_ready()
        assert [c.versions() for c in clients] == [[first, first + 1, first + 2, first + 3]] * len(clients)
    finally:
        codes = [c.stop() for c in clients]
    for client, code in zip(clients, codes):
        assert code == 0, client.errors
        assert "query failed" not in "".join(client.errors)
        assert int(client.lines[-1].split()[0]) > 30, "that was no load"


def test_a_program_is_built_with_what_is_installed(tmp_path):
    """As docs/CLIENTS.md says it: pkg-config knows the header and the library."""
    subprocess.run(["make", "install", f"DESTDIR={tmp_path}", "PREFIX=/usr"], cwd=TOP, check=True, stdout=subprocess.DEVNULL)
    environment = {**os.environ, "PKG_CONFIG_PATH": f"{tmp_path}/usr/lib/pkgconfig"}
    words = ["pkg-config", f"--define-variable=prefix={tmp_path}/usr", f"--define-variable=libdir={tmp_path}/usr/lib"]
    ours = subprocess.run([*words, "--cflags", "--libs", "leasekeeper"], env=environment, check=True, capture_output=True, text=True)
    mysql = subprocess.run(["pkg-config", "--cflags", "--libs", "mysqlclient"], check=True, capture_output=True, text=True)
    source = f"{tmp_path}/usr/share/doc/leasekeeper/examples/minimal.c"
    subprocess.run(["cc", source, "-o", tmp_path / "minimal", *ours.stdout.split(), *mysql.stdout.split()], check=True)
    run = subprocess.run([tmp_path / "minimal"], env={"LD_LIBRARY_PATH": f"{tmp_path}/usr/lib"}, capture_output=True, text=True)
    assert (run.returncode, run.stderr) == (2, "usage: minimal SOCKET LOGIN PLACE CONSUMER\n")
