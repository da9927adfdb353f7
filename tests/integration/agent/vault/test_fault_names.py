"""Names that lead to Vault: a DNS server that knows nothing, says nothing, or changes its mind. The real daemon on a fake Vault."""

import contextlib
import os
import socket
import struct
import threading
import time

import pytest

from scene import secret
from servers import free_port, wait_until

NAME = "vault.example"
SILENCE = 8  # seconds that a look-up waits for an answer: longer than a busy machine stalls


class Dns:
    """Answers for one name, on port 53 of a loopback address of its own."""

    def __init__(self):
        # resolv.conf cannot name a port, so the address is derived from a number that no other test process has.
        self.own_address = "127.53.{}.{}".format(*divmod(free_port(), 256))
        self.address = None  # what NAME leads to; None: there is no such name
        self.silent = False
        self.asked = 0
        self._socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self._socket.bind((self.own_address, 53))
        self._thread = threading.Thread(target=self._serve, daemon=True)
        self._thread.start()

    def _serve(self):
        while True:
            question, client = self._socket.recvfrom(512)
            if not client:  # close() was called.
                return
            self.asked += 1
            if not self.silent:
                self._socket.sendto(self._answer(question), client)

    def _answer(self, question):
        end = question.index(b"\0", 12) + 5  # the name, its type, its class
        kind = struct.unpack(">H", question[end - 4:end - 2])[0]
        known = NAME.split(".")[0].encode() in question[:end] and self.address
        has_one = known and kind == 1
        head = question[:2] + struct.pack(">HHHHH", 0x8180 if known else 0x8183, 1, int(bool(has_one)), 0, 0)
        record = b"\xc0\x0c" + struct.pack(">HHIH", 1, 1, 1, 4) + socket.inet_aton(self.address) if has_one else b""
        return head + question[12:end] + record

    def close(self):
        # A thread in recvfrom() would keep the port bound. On a UDP socket, shutdown() wakes the thread but reports ENOTCONN.
        with contextlib.suppress(OSError):
            self._socket.shutdown(socket.SHUT_RD)
        self._thread.join()
        self._socket.close()


@pytest.fixture
def dns(scene):
    """The agent finds its Vault by NAME alone. Return: the Dns that it asks."""
    server = Dns()
    own = server.own_address
    conf = os.path.join(scene.scratch.top, f"resolv-{own}.conf")
    with open(conf, "w", encoding="ascii") as f:
        f.write(f"nameserver {own}\noptions timeout:{SILENCE} attempts:1\n")
    os.chmod(conf, 0o644)
    scene.vault.use_certificate(*scene.vault.authority.make(f"named-{own}", sans=f"DNS:{NAME}"))
    scene.agent.address = f"https://{NAME}:{scene.vault.port}"
    scene.agent.before = ["unshare", "--mount", "--propagation", "private", "/bin/sh", "-c",
                          f'mount --bind {conf} /etc/resolv.conf && exec "$@"', "sh"]
    yield server
    server.close()


@pytest.mark.root
@pytest.mark.fault(18)
def test_vaults_name_is_unknown_and_then_nobody_answers(scene, dns):
    """The agent serves its socket all the while, is not busy, and logs in once the name leads somewhere."""
    scene.start(secret("db"), ready=False)
    wait_until("the socket", lambda: scene.agent.health() == 503)
    wait_until("the error", lambda: NAME in (scene.agent.status()["vault"]["error"] or ""), step=0.1)
    dns.silent = True
    asked = dns.asked
    slowest, end = 0, time.monotonic() + 6
    with scene.calm():
        while time.monotonic() < end:
            began = time.monotonic()
            assert scene.agent.health() == 503
            slowest = max(slowest, time.monotonic() - began)
            time.sleep(0.05)
    assert dns.asked > asked, "no look-up met the silence"
    assert slowest < SILENCE - 1, f"an answer took {slowest} s: the loop has waited for the name"
    dns.silent, dns.address = False, "127.0.0.1"
    scene.agent.wait_ready()


@pytest.mark.slow
@pytest.mark.root
@pytest.mark.fault(18)
def test_vaults_name_leads_elsewhere(scene, dns):
    """Vault moved, and its old address is dead: the new one is used within a minute, and nothing is lost."""
    dns.address = "127.0.0.1"
    scene.start(secret("db"), secret("info", "kv/notes/dbinfo", 'refresh = "1s"'))
    before = scene.versions()
    scene.vault.down()
    scene.vault.host = dns.own_address
    scene.vault.up()
    dns.address = dns.own_address
    wait_until("the agent to notice", lambda: not scene.agent.status()["vault"]["reachable"], 10, 0.1)
    scene.wait_good(65)
    assert scene.versions() == before and scene.count("auth/approle/login") == 1
