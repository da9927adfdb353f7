"""The confirm block against real TLS servers. tests/sim/test_confirm.c covers its schedule."""

import contextlib
import os
import signal
import socket
import ssl
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from lease_support import CALM, reload, run_leasekeeperd, version_of, wait_for_other_version
from oracle import no_sanitizer
from secret_search import helper_of, memory
from servers import Process, free_port, wait_until

Serve = Callable[[Callable[[socket.socket], object]], str]


@pytest.fixture
def serve() -> Iterator[Any]:
    """Start a server that passes each connection to a function, and return its address."""
    listeners = []

    def accept(listener: socket.socket, handle: Callable[[socket.socket], object]) -> None:
        with contextlib.suppress(OSError):
            while True:
                connection, _ = listener.accept()
                with connection, contextlib.suppress(OSError):
                    handle(connection)

    def start(handle: Callable[[socket.socket], object], host: str = "127.0.0.1") -> str:
        listener = socket.create_server((host, 0), family=socket.AF_INET6 if ":" in host else socket.AF_INET)
        listeners.append(listener)
        threading.Thread(target=accept, args=(listener, handle), daemon=True).start()
        return f"[{host}]:{listener.getsockname()[1]}" if ":" in host else f"{host}:{listener.getsockname()[1]}"

    yield start
    for listener in listeners:
        listener.shutdown(socket.SHUT_RDWR)
        listener.close()


class Tls:
    """A TLS server that reads its certificate only when load() is called."""

    def __init__(self, agent: Any, version: ssl.TLSVersion = ssl.TLSVersion.TLSv1_3, client_ca: str = "") -> None:
        self.file, self.version, self.client_ca = f"{agent.out}/tls.pem", version, client_ca
        self.names: set[str | None] = set()
        self.received: list[bytes] = []
        self.refusals: list[str] = []
        self.load()

    def load(self) -> None:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.minimum_version = context.maximum_version = self.version
        context.load_cert_chain(self.file)
        context.sni_callback = lambda _socket, name, _context: self.names.add(name)
        if self.client_ca:
            context.verify_mode = ssl.CERT_REQUIRED
            context.load_verify_locations(cadata=self.client_ca)
        self.context = context

    def __call__(self, connection: socket.socket) -> None:
        try:
            with self.context.wrap_socket(connection, server_side=True) as tls:
                self.received.append(tls.recv(100))
        except ssl.SSLError as error:
            self.refusals.append(error.reason)


def hang(connection: socket.socket) -> None:
    while connection.recv(4096):
        pass


def start_agent(stand: Any, **env: str) -> Any:
    stand.provision(**CALM)
    agent = stand.make_agent()
    agent.config.tls_extra = f'mint_burst = 20\nfile "{agent.out}/tls.pem" {{ format = "pem" }}\n'
    agent.start(env)
    return agent


def confirm(agent: Any, *addresses: str, keys: str = "") -> None:
    """Add blocks by a reload. Their timeout is short, so a slow machine may be degraded before it is confirmed."""
    agent.config.tls_extra += "".join(f'confirm {{ address = "{address}"  timeout = "1s"  {keys} }}\n' for address in addresses)
    assert reload(agent).status == 200


def wait_for_results(agent: Any, value: int, *addresses: str) -> None:
    def has_results() -> bool:
        rows = [row for row in agent.metrics().splitlines() if row.startswith("leasekeeper_certificate_confirmed{")]
        return all(any(f'address="{address}"' in row and row.endswith(f" {value}") for row in rows) for address in addresses)
    wait_until(f"the result {value} for {addresses}", has_results)


def reason_for(agent: Any, address: str) -> str:
    reasons: list[str] = agent.status()["health"]["reasons"]
    prefix = f"tls: cannot confirm that {address} presents the current certificate for "
    return next(reason.removeprefix(prefix).partition(": ")[2] for reason in reasons if reason.startswith(prefix))


def children_of(pid: int) -> list[int]:
    return [int(word) for word in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]


@pytest.mark.quick
def test_servers_that_keep_the_old_certificate_degrade_health_until_they_reload(stand: Any, serve: Serve) -> None:
    agent = start_agent(stand)
    servers = [Tls(agent, version, client_ca) for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3)
               for client_ca in ("", stand.pair.root_ca)]
    addresses = [serve(server) for server in servers]
    confirm(agent, *addresses)
    wait_for_results(agent, 1, *addresses)
    expiry = time.strftime("%FT%TZ", time.gmtime(stand.secret("tls")["data"]["expiration"]))

    before = version_of(stand, "tls")
    assert agent.ask("POST", "/agent/v1/rotate/tls").status == 202
    wait_for_other_version(stand, before, "tls")
    wait_for_results(agent, 0, *addresses)
    assert agent.status()["health"]["status"] == "degraded"
    for address in addresses:
        assert reason_for(agent, address) == f"it presents another certificate, which is valid until {expiry}"

    for server in servers:
        server.load()
    wait_for_results(agent, 1, *addresses)
    assert agent.status()["health"]["status"] == "ok"
    for server in servers:
        assert server.names == {"notes.localhost"}
        assert set(server.received) == (set() if server.client_ca else {b""})
        assert set(server.refusals) == ({"PEER_DID_NOT_RETURN_A_CERTIFICATE"} if server.client_ca else set())


def test_broken_servers_are_reported_and_do_not_keep_a_good_one_waiting(stand: Any, serve: Serve) -> None:
    agent = start_agent(stand)
    expected = {serve(hang): "no TLS handshake within 5s",
                serve(lambda c: (c.sendall(b"220 mail ESMTP\r\n" * 100), hang(c))): "the TLS handshake failed: ",
                serve(lambda c: None): "the TLS handshake failed: ",
                f"127.0.0.1:{free_port()}": "cannot connect: Connection refused",
                # A label of more than 63 bytes fails without a query to a name server.
                f"{'a' * 64}.invalid:443": "cannot resolve the name: "}
    good = serve(Tls(agent))
    confirm(agent, *expected, good)
    wait_for_results(agent, 1, good)
    wait_for_results(agent, 0, *expected)
    for address, reason in expected.items():
        assert reason_for(agent, address).startswith(reason)


def test_host_name_and_server_name(stand: Any, serve: Serve) -> None:
    agent = start_agent(stand)
    server = Tls(agent)
    address = serve(server).replace("127.0.0.1", "localhost")
    confirm(agent, address, keys='server_name = "other.example"')
    wait_for_results(agent, 1, address)
    assert server.names == {"other.example"}


def test_ipv6(stand: Any, serve: Any) -> None:
    agent = start_agent(stand)
    address = serve(Tls(agent), "::1")
    confirm(agent, address)
    wait_for_results(agent, 1, address)


@pytest.mark.parametrize("protocol", ["-tls1_2", "-tls1_3"])
def test_server_that_prefers_a_certificate_with_another_key_type(stand: Any, tmp_path: Path, protocol: str) -> None:
    agent, address, other = start_agent(stand), f"127.0.0.1:{free_port()}", str(tmp_path / "rsa.pem")
    subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=other", "-keyout", other, "-out", other],
                   check=True, capture_output=True)
    server = Process("openssl", ["openssl", "s_server", "-www", "-accept", address, protocol, "-cert", other,
                                 "-dcert", f"{agent.out}/tls.pem", "-serverpref", "-cipher", "aRSA:aECDSA",
                                 "-sigalgs", "RSA-PSS+SHA256:ECDSA+SHA256"], str(tmp_path / "log"))
    try:
        confirm(agent, address)
        wait_for_results(agent, 1, address)
    finally:
        server.stop()


@pytest.mark.root
@pytest.mark.ci("the child lives for 5 s")
@no_sanitizer("a sanitizer keeps its own copy of the environment")
def test_the_child_has_no_secret_and_no_descriptor_and_ends_with_the_agent(stand: Any, serve: Serve) -> None:
    agent = start_agent(stand, SOME_PASSWORD="from-the-environment")
    helper, printed = helper_of(agent), Path(agent.out, "printed")
    agent.config.db_extra = f'on_change {{ exec = ["sh", "-c", "echo from-a-$0; touch {printed}; exec sleep 60", "hook"] }}'
    assert reload(agent).status == 200
    assert agent.ask("POST", "/agent/v1/rotate/db").status == 202
    wait_until("the hook's output in the helper", lambda: printed.exists() and b"from-a-hook" in memory(helper))
    hook = children_of(helper)
    confirm(agent, serve(hang))

    def connected_child() -> int | None:
        for pid in set(children_of(helper)) - set(hook):
            with contextlib.suppress(FileNotFoundError):
                if os.readlink(f"/proc/{pid}/fd/3").startswith("socket:") and len(os.listdir(f"/proc/{pid}/fd")) == 4:
                    return pid
        return None
    child = wait_until("a child whose only other descriptor is its connection", connected_child)
    content, data = memory(child), stand.secret("tls")["data"]
    assert data["certificate"].splitlines()[1].encode() in content
    for secret in (data["private_key"].splitlines()[2], "from-the-environment", "from-a-hook", *agent.credentials):
        assert secret.encode() not in content
    assert agent.stop() == 0
    wait_until("the child to end", lambda: not os.path.exists(f"/proc/{child}"))


def test_nothing_is_confirmed_after_the_helper_has_died(stand: Any, serve: Serve) -> None:
    agent = start_agent(stand)
    address = serve(Tls(agent))
    confirm(agent, address)
    wait_for_results(agent, 1, address)
    os.kill(helper_of(agent), signal.SIGKILL)
    agent.wait_log("the helper process that runs programs has died")
    confirm(agent)
    wait_for_results(agent, 0, address)
    assert "the helper that runs programs is gone" in reason_for(agent, address)


def test_check_names_each_mistake(stand: Any) -> None:
    stand.provision(**CALM)
    agent = stand.make_agent()
    addresses = ["8443", ":8443", "web", "web:", "web:0", "web:65536", "web:https", "::1:8443", "[::1]", "[web]:1", "https://web:1"]
    mistakes = {f'address = "{address}"': f'address "{address}" is not HOST:PORT' for address in addresses} | {
        "": "confirm has no address",
        'address = ""': "confirm has no address",
        'adress = "web:1"': 'did you mean "address"?',
        'address = "web:2"  timeout = "10ms"': "timeout is less than 1s",
        'address = "web:3"  server_name = "10.0.0.1"': 'server_name "10.0.0.1" is not a DNS name',
        'address = "web:4"  server_name = "*.example.com"': 'server_name "*.example.com" is not a DNS name',
        'address = "web:5" }\nconfirm { address = "web:5"': "web:5 is listed twice"}
    agent.config.tls_extra = "".join(f"confirm {{ {keys} }}\n" for keys in mistakes)
    agent.config.db_extra = 'confirm { address = "web:1" }'
    agent.write_credentials()
    agent.write_config()
    code, output = run_leasekeeperd(agent, "-check")
    assert code == 1
    assert [text for text in [*mistakes.values(), 'unknown key "confirm" in secret "db"'] if text not in output] == []

    agent.config.db_extra = ""
    agent.config.tls_extra = 'confirm { address = "web:5" }\nconfirm { address = "web:5"  server_name = "b" }'
    agent.write_config()
    assert run_leasekeeperd(agent, "-check")[0] == 0


def test_log_suggests_what_to_change_in_the_block(stand: Any, serve: Serve) -> None:
    agent = start_agent(stand)
    stale = serve(Tls(agent))
    before = version_of(stand, "tls")
    assert agent.ask("POST", "/agent/v1/rotate/tls").status == 202
    wait_for_other_version(stand, before, "tls")
    confirm(agent, stale.replace("127.0.0.1", "localhost"), keys='server_name = "localhost"')
    confirm(agent, serve(lambda connection: connection.sendall(b"a greeting in plain text")))
    wait_until("both hints", lambda: all(hint in agent.process.log_text() for hint in ("set server_name", "MariaDB block a host")))
