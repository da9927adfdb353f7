"""The tools of the fault tests: an oracle that never fails, or a proxy that breaks nothing, would let everything pass."""

import contextlib
import signal
import socket
import subprocess
import sys
import threading

import pytest

import oracle
from preload import preload
from proxy import DOWN, UP, Proxy, Way
from servers import Failed, Process, wait_until


@pytest.mark.parametrize("text", ["x password-of-db x", "hvs." + "a" * 24, "a s." + "B" * 24 + " b", "-----BEGIN PRIVATE KEY-----",
                                  "ERROR: AddressSanitizer: heap-use-after-free"])
def test_the_oracle_finds_a_secret(text):
    oracle.check_texts({"log": "version 17 of db, accessor hvs-17, uses.of.names"}, ["password-of-db"])
    with pytest.raises(AssertionError):
        oracle.check_texts({"log": text}, ["password-of-db"])


def test_the_oracle_finds_a_crash_and_what_grows(tmp_path, monkeypatch):
    monkeypatch.setattr(oracle, "CALM_AGAIN", 0.1)
    # It opens files, and then takes memory, whenever it is told to.
    program = """
import signal, time
held = []
signal.signal(signal.SIGUSR1, lambda *_: held.extend(open("/dev/null") for _ in range(20)))
signal.signal(signal.SIGUSR2, lambda *_: held.append(b"x" * (512 << 20)))
print("ready", flush=True)
while True:
    time.sleep(0.01)
"""
    process = Process("greedy", [sys.executable, "-c", program], str(tmp_path / "log"))
    process.wait_for("it to be ready", lambda: "ready" in process.log_text())
    process.when_ready = process.usage()
    oracle.check_usage(process)
    oracle.check_alive(process)
    process.send(signal.SIGUSR1)
    wait_until("its files", lambda: process.usage()[1] >= process.when_ready[1] + 20)
    with pytest.raises(Failed, match="descriptors"):
        oracle.check_usage(process)
    process.when_ready = process.usage()
    process.send(signal.SIGUSR2)
    wait_until("its memory", lambda: process.usage()[0] >= 500)
    with pytest.raises(AssertionError, match="MB"):
        oracle.check_usage(process)
    process.stop(signal.SIGKILL)
    with pytest.raises(AssertionError, match="ended with -9"):
        oracle.check_alive(process)


@pytest.fixture
def echo():
    """A server that sends back what it gets. Gives its address."""
    listener = socket.create_server(("127.0.0.1", 0))

    def serve(near):
        with near, contextlib.suppress(ConnectionError):
            while data := near.recv(4096):
                near.sendall(data)

    def accept():
        while True:
            try:
                near, _ = listener.accept()
            except OSError:
                return
            threading.Thread(target=serve, args=(near,), daemon=True).start()
    threading.Thread(target=accept, daemon=True).start()
    yield listener.getsockname()
    listener.shutdown(socket.SHUT_RDWR)
    listener.close()


def talk(proxy, data=b"0123456789" * 10, seconds=30):
    """Return: (what came back, how it ended)."""
    got = b""
    with socket.create_connection(("127.0.0.1", proxy.port), 30) as s:
        s.settimeout(seconds)
        s.sendall(data)
        try:
            while len(got) < len(data):
                piece = s.recv(4096)
                if not piece:
                    return got, "closed"
                got += piece
        except ConnectionResetError:
            return got, "reset"
        except socket.timeout:
            return got, "silent"
    return got, "whole"


def test_the_proxy_breaks_where_it_is_told_to(echo):
    whole = b"0123456789" * 10
    with Proxy(echo, seed=1) as proxy:
        assert talk(proxy) == (whole, "whole")
        proxy.plan(Way(then="close", after=37), Way(then="hang", after=0, direction=UP), Way(then="reset", after=0))
        assert talk(proxy) == (whole[:37], "closed")
        assert talk(proxy, seconds=0.5) == (b"", "silent")
        assert talk(proxy) == (b"", "reset")
        proxy.way = Way(pieces=7, watch=lambda direction, data: "close" if direction == DOWN and b"9" in data else None)
        got, end = talk(proxy)
        assert end == "closed" and b"9" not in got and whole.startswith(got)
        proxy.way = Way()
        proxy.down()
        with pytest.raises(ConnectionRefusedError):
            talk(proxy)
        proxy.up()
        assert talk(proxy) == (whole, "whole")


def test_the_second_write_fails(tmp_path):
    program = "printf one >a; printf two >b; printf three >c"
    env = {"LD_PRELOAD": preload("failing"), "FAILING": "write:2:ENOSPC", "FAILING_IN": "dash"}
    run = subprocess.run(["/bin/dash", "-c", program], cwd=tmp_path, env=env, capture_output=True, text=True, check=False)
    assert "error" in run.stderr  # dash names no number
    assert [(tmp_path / name).read_text() for name in "abc"] == ["one", "", "three"]
