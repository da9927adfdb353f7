"""The hook that gives HAProxy its certificates through the runtime API, when something is wrong."""

import re
import socket
import subprocess
from pathlib import Path

import pytest

from daemons import base_env
from program_table import for_rows
from tls_servers import HaProxy

pytestmark = for_rows("HAProxy")


@pytest.fixture
def server(programs, row):
    server = HaProxy(programs, row, certificates=2)
    server.start(row.hcl)
    server.wait_for_health("ok")
    return server


def pem_file(server, name="tls"):
    return Path(server.adapt("/run/leasekeeper/out/haproxy.pem", name))


def command(server, text):
    with socket.socket(socket.AF_UNIX) as connection, connection.makefile() as response:
        connection.connect(str(server.home / "leasekeeper.sock"))
        connection.sendall(f"{text}\n".encode())
        return response.read()


def run_hook(server, path, uid=None, before=(), name=()):
    hook = ["sh", server.home / "haproxy-set-cert.sh", path, *name]
    return subprocess.run([*before, *server.ids.prefix(uid or server.agent.uid), *hook],
                          env=base_env(), cwd="/", capture_output=True, text=True, check=False, timeout=60)


def key_of(pem):
    return re.search(r"-----BEGIN [A-Z ]*KEY-----.*?KEY-----\n", pem, re.S)[0]


def has_key(text, pem):
    return any(line in text for line in key_of(pem).splitlines()[1:-1])


def test_certificates_rotate_while_haproxy_is_stopped(server):
    server.process.stop()
    for _ in range(2):
        server.rotate()
    server.wait_for_health("degraded")
    server.agent.wait_log("check that HAProxy is running")
    server.launch()
    server.wait_for_health("ok")
    server.wait_for_certificates()


def test_open_transaction_degrades_health_until_it_ends(server):
    """An operator's open transaction blocks other certificates, and the hook leaves it alone."""
    other, first = pem_file(server, "site1"), server.request()
    assert "Transaction created" in command(server, f"set ssl cert {other} <<\n{other.read_text()}")
    assert server.agent.ask("POST", "rotate/tls").status == 202
    server.wait_for_health("degraded")
    server.agent.wait_log("HAProxy has an open transaction")
    assert server.request() == first
    assert "Success!" in command(server, f"commit ssl cert {other}")
    assert server.request(server.hosts["site1"]) == server.current("site1")
    server.wait_for_health("ok")
    assert server.request() == server.current() != first


def test_refused_command_degrades_health_until_a_retry_succeeds(programs, row):
    server = HaProxy(programs, row)
    server.replacements["level admin"] = "level operator"
    server.start(row.hcl)
    server.agent.wait_log(f"HAProxy refused {pem_file(server)}: Permission denied")
    server.wait_for_health("degraded")
    assert not has_key(server.agent.log(), pem_file(server).read_text())
    server.process.stop()
    del server.replacements["level admin"]
    server.launch()
    server.wait_for_health("ok")
    server.rotate()
    server.wait_for_certificates()


def test_hook_completes_the_transaction_of_an_interrupted_run(server):
    path = pem_file(server, "site1")
    assert "Transaction created" in command(server, f"set ssl cert {path} <<\n{path.read_text()}")
    server.rotate()
    server.wait_for_certificates()
    server.wait_for_health("ok")


def test_unusable_file_fails_the_hook_and_blocks_no_other(server):
    path, other, first = pem_file(server), pem_file(server, "site1"), server.request()
    pem = path.read_text()
    server.agent.stop()
    for case, text in {"another key": pem.replace(key_of(pem), key_of(other.read_text())), "empty": "", "not PEM": "text\n",
                       "larger than HAProxy's buffer": pem + key_of(pem) * 200}.items():
        path.write_text(text)
        done = run_hook(server, path)
        print(case, done.stderr)
        assert done.returncode == 1 and str(path) in done.stderr, case
        assert ("tune.bufsize" in done.stderr) == case.startswith("larger") and "is running" not in done.stderr, case
        assert not has_key(done.stdout + done.stderr, pem), case
        assert server.request() == first, case
        assert run_hook(server, other).returncode == 0, case
    assert "HAProxy refused" in run_hook(server, server.write("unknown.pem", pem)).stderr
    path.write_text(pem.replace("-----BEGIN", "\n-----BEGIN").rstrip())
    assert run_hook(server, path).returncode == 0


def test_second_argument_is_haproxys_name_for_the_certificate(server):
    """The transaction of an interrupted run has that name too."""
    name, other = pem_file(server), pem_file(server, "site1")
    assert "Transaction created" in command(server, f"set ssl cert {name} <<\n{name.read_text()}")
    done = run_hook(server, other, name=[name])
    assert done.returncode == 0, done.stderr
    serials = [re.search(r"Serial: \w+", command(server, f"show ssl cert {path}"))[0] for path in (name, other)]
    assert serials[0] == serials[1]
    assert "HAProxy refused" in run_hook(server, other, name=["unknown"]).stderr


@pytest.mark.root
def test_only_the_agent_can_open_the_socket(server):
    for uid in (server.ids.app, server.ids.stranger):
        done = run_hook(server, server.write("public.pem", "text\n"), uid)
        assert done.returncode == 1 and re.search("connect.*Permission denied", done.stderr), done.stderr


def test_key_is_in_no_argument_variable_or_temporary_file(server):
    path = pem_file(server)
    done = run_hook(server, path, before=["strace", "-f", "-v", "-s", "65536", "-e", "trace=execve,openat"])
    assert done.returncode == 0 and '["socat", ' in done.stderr, done.stderr
    assert not has_key(done.stdout + done.stderr, path.read_text())
    assert set(re.findall(r'"([^"]*)", [A-Z_|]*O_CREAT', done.stderr)) == {"/dev/null"}
