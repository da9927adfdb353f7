"""Connections of every kind against the real notesd and leasekeeperd: what a client may do at any byte, over each transport.

connections.py   a stand of its own, for FUZZ_SECONDS (20). FUZZ_SEED=N takes that seed; FUZZ_ROUND=N plays that round alone.

A round is some dozens of connections at once over TCP, TLS, the agent's UNIX socket and its metrics port: requests good and bad in
any cuts (over TLS its records, too, at any byte), pipelines, half-closes, slow reads, ends and resets anywhere. What they do is
drawn from seed and round alone. Honest clients among them pipeline and read: each gets all of its answers. After a round others are
answered at once, though some of its connections are still open; once those are closed, each daemon is at rest within two seconds
and has the descriptors that it had. In the end SIGTERM ends both in time while connections of each kind are open.
"""

import os
import random
import re
import select
import signal
import socket
import ssl
import struct
import subprocess
import sys
import time

from stand import TOP, Pair, Stand
from servers import Failed, Scratch, wait_until

CALM = {"default_ttl": "1h", "max_ttl": "24h"}
CONNECTIONS, HONEST = 40, 4
ROUND_SECONDS = 0.8  # then those that have not ended are left as they are
ANSWER_SECONDS = 5  # for who asks after a round
HONEST_SECONDS = 20  # so long an honest client waits while nothing moves: how fast it cuts is this machine's affair
FIRST_REQUEST_SECONDS = 10  # receive_usec in app/http/http_front.c
REST_SECONDS = 2  # until the CPU is at rest
BACK_SECONDS = 5  # until the descriptors are back
STOP_SECONDS = 14
STATUS_LINE = re.compile(rb"HTTP/1\.1 \d{3} ")
WAITS = (BlockingIOError, InterruptedError, ssl.SSLWantReadError, ssl.SSLWantWriteError)


def request(line, *fields, body=b"", version="HTTP/1.1"):
    head = [f"{line} {version}", "Host: localhost", *fields]
    if body:
        head.append(f"Content-Length: {len(body)}")
    return "\r\n".join(head).encode() + b"\r\n\r\n" + body


JSON = "Content-Type: application/json"
CHUNKED = request("POST /api/v1/notes", JSON, "Transfer-Encoding: chunked") + \
    b"5;a=b\r\n{\"tex\r\n9\r\nt\":\"cut\"}\r\n0\r\nT: t\r\n\r\n"
# What an honest client may pipeline: each has one answer.
APP = [request("GET /healthz"), request("GET /api/v1/notes"), request("GET /api/v1/notes?limit=100"), request("GET /"),
       request("OPTIONS /notes"), request("GET /nothing"), request("GET /app.js"), CHUNKED,
       request("POST /api/v1/notes", JSON, body=b'{"text":"fuzzed"}'), request("POST /api/v1/notes", JSON, body=b"{" * 3000)]
AGENT = [request("GET /agent/v1/health"), request("GET /agent/v1/secrets"), request("GET /agent/v1/secrets/db"),
         request("GET /agent/v1/secrets/none"), request("GET /agent/v1/status"), request("GET /agent/v1/metrics"),
         request("POST /agent/v1/secrets/db/ack", JSON, body=b'{"version":1,"consumer":"fuzz"}')]
METRICS = [request("GET /metrics"), request("GET /nothing"), request("HEAD /metrics")]
STREAMS = [request("GET /credentials", "Accept: text/event-stream"), request("GET /agent/v1/watch?name=db&name=tls&consumer=fuzz"),
           request("GET /agent/v1/secrets/db?after=9999999999999&wait=5s&consumer=fuzz")]
BAD = [b"GET / HTTP/1.1\n\n", b"\r\n\r\n\r\n", b"\0" * 50, b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", b"GET /" + b"a" * 20000,
       request("GET /", "X: " + "y" * 40000), request("POST /api/v1/notes", JSON, "Content-Length: 60000"),
       request("POST /api/v1/notes", JSON, "Content-Length: 5", "Expect: 100-continue"),
       request("POST /api/v1/notes", JSON, "Transfer-Encoding: chunked") + b"fffffffffffffffff\r\n",
       b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03" + bytes(range(250)), b"\x16\x03\x01\x00\x05\x01\x01\xff\xb8\x00",
       b"\x17\x03\x03\x40\x00" + b"x" * 300, request("GET /", version="HTTP/1.0"), request("GET /", "Connection: close")]


class Way:
    """One listener of one daemon, and what is asked of it."""

    def __init__(self, name, daemon, address, good, path, context=None):
        self.name, self.daemon, self.address, self.good, self.path, self.context = name, daemon, address, good, path, context

    def dial(self, small=False):
        s = socket.socket(socket.AF_UNIX if isinstance(self.address, str) else socket.AF_INET)
        if small:
            s.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2304)
        s.settimeout(ANSWER_SECONDS)
        s.connect(self.address)
        return s

    def ask(self):
        """One request of somebody else's. Raises unless it is answered well and soon."""
        with self.dial() as s:
            if self.context:
                s = self.context.wrap_socket(s, server_hostname="localhost")
            s.sendall(request("GET " + self.path, "Connection: close"))
            got = s.recv(1000)
            s.close()
        assert got.startswith(b"HTTP/1.1 200 "), got[:300]


class Wire:
    """A non-blocking connection whose bytes the caller cuts: over TLS what is cut are the bytes of its records."""

    def __init__(self, way, small=False):
        self.sock = way.dial(small)
        self.sock.setblocking(False)
        self.out, self.plain_left, self.got = bytearray(), b"", bytearray()
        self.ended = False  # the server's side has ended, or all of it
        self.tls = None
        if way.context:
            self.into, self.from_ = ssl.MemoryBIO(), ssl.MemoryBIO()
            self.tls = way.context.wrap_bio(self.into, self.from_, server_hostname="localhost")
            self._pump()

    def say(self, data):
        """To be sent; put_out() does it."""
        if self.tls:
            self.plain_left += data
            self._pump()
        else:
            self.out += data

    def _pump(self):
        try:
            self.tls.do_handshake()
            while self.plain_left:
                self.plain_left = self.plain_left[self.tls.write(self.plain_left[:16384]):]
            while piece := self.tls.read(65536):
                self.got += piece
        except WAITS:
            pass
        except ssl.SSLError:  # also: the end that it has said
            self.plain_left = b""
        self.out += self.from_.read()

    def put_out(self, most):
        """Return: did anything go?"""
        if not self.out:
            return False
        try:
            del self.out[:self.sock.send(self.out[:most])]
            return True
        except WAITS:
            return False
        except OSError:
            self.out.clear()
            self.ended = True
            return False

    def take(self, most):
        """Return: did anything come?"""
        try:
            data = self.sock.recv(most)
        except WAITS:
            return False
        except OSError:
            data = b""
        if not data:
            self.ended = True
            return False
        if self.tls:
            self.into.write(data)
            self._pump()
        else:
            self.got += data
        return True

    def shut(self, politely):
        """Half-close; over TLS with or without a word."""
        try:
            if self.tls and politely:
                try:
                    self.tls.unwrap()
                except (*WAITS, ssl.SSLError):
                    pass
                self.out += self.from_.read()
                self.put_out(len(self.out))
            self.sock.shutdown(socket.SHUT_WR)
        except OSError:
            pass

    def close(self, reset=False):
        if reset and self.sock.fileno() >= 0:
            self.sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.sock.close()


class Hostile:
    """A client that does what its generator says, and ends or stays as it likes."""

    def __init__(self, way, rng):
        self.rng, self.way, self.is_over = rng, way, False
        self.reads = rng.choice(("all", "all", "slowly", "never"))
        self.wire = Wire(way, small=self.reads != "all" and rng.random() < 0.7)
        self.wire.say(self._content())
        self.cut = rng.choice((1, 7, 100, 1500, 1 << 20))
        self.ending = rng.choice(("close", "reset", "shut", "shut rudely", "stay"))
        self.early = rng.random() < 0.4  # ends wherever it is
        self.steps = int(10 ** rng.uniform(0, 3))  # until then
        if rng.random() < 0.1:
            self._spoil()

    def _content(self):
        rng, parts = self.rng, []
        for _ in range(rng.choice((0, 1, 1, 2, 5))):
            kind = rng.random()
            if kind < 0.5:
                parts += [rng.choice(self.way.good)] * int(10 ** rng.uniform(0, 3.1))
            elif kind < 0.65:
                parts.append(rng.choice(STREAMS))
            else:
                parts.append(rng.choice(BAD))
        data = bytearray(b"".join(parts))
        if rng.random() < 0.2 and data:
            for _ in range(rng.randrange(1, 4)):
                data[rng.randrange(len(data))] = rng.randrange(256)
        if rng.random() < 0.3:
            del data[rng.randrange(len(data) + 1):]
        return bytes(data)

    def _spoil(self):
        """One byte below TLS is another one, or something stands before all of it."""
        if self.wire.tls and self.wire.out and self.rng.random() < 0.5:
            self.wire.out[self.rng.randrange(len(self.wire.out))] ^= 1 << self.rng.randrange(8)
        else:
            self.wire.out[:0] = self.rng.choice(BAD)

    def step(self):
        """Return: did anything move?"""
        if self.is_over:
            return False
        self.steps -= 1
        moved = self.wire.put_out(self.rng.randrange(1, self.cut + 1))
        if self.reads == "all" or (self.reads == "slowly" and self.rng.random() < 0.1) or not self._is_open_for_data():
            moved |= self.wire.take(65536 if self.reads == "all" else self.rng.randrange(1, 300))
        is_sent = not self.wire.out and not self.wire.plain_left
        if self.wire.ended or (self.steps <= 0 and (self.early or is_sent)):
            self.end()
        return moved

    def _is_open_for_data(self):
        return not self.wire.tls or not self.wire.plain_left  # a handshake is read by anybody

    def end(self):
        self.is_over = True
        if self.ending in ("close", "reset"):
            self.wire.close(self.ending == "reset")
        elif self.ending != "stay":
            self.wire.shut(self.ending == "shut")

    def drop(self):
        self.wire.close(self.rng.random() < 0.3)


class Honest:
    """Pipelines in any cuts, perhaps half-closes, and reads: gets an answer to each request."""

    def __init__(self, way, rng):
        self.way, self.rng = way, rng
        self.count = int(10 ** rng.uniform(0, 3.1))
        self.began = time.monotonic()
        self.wire = Wire(way)
        self.wire.say(b"".join(rng.choice(way.good) for _ in range(self.count)))
        self.cut = rng.choice((50, 1500, 1 << 14, 1 << 20))
        self.half_closes = rng.random() < 0.3
        self.until = time.monotonic() + HONEST_SECONDS
        self.answers = self.counted_len = 0
        self.is_over = False

    def count_answers(self):
        """Searching everything at each step would slow this client down until the server times its request out."""
        for status_line in STATUS_LINE.finditer(self.wire.got, self.counted_len):
            self.answers += 1
            self.counted_len = status_line.end()
        return self.answers

    def step(self):
        if self.is_over:
            return False
        moved = self.wire.put_out(self.rng.randrange(1, self.cut + 1))
        moved |= self.wire.take(65536)
        if self.half_closes and not self.wire.out and not self.wire.plain_left:
            self.half_closes = False
            self.wire.shut(True)
        if moved:
            self.until = time.monotonic() + HONEST_SECONDS
        answers = self.count_answers()
        # On a busy machine this client may itself be so slow that the server rightly stops waiting for its first request.
        was_too_slow = self.wire.ended and not answers and time.monotonic() > self.began + FIRST_REQUEST_SECONDS
        if answers >= self.count or was_too_slow:
            self.is_over = True
        elif self.wire.ended or time.monotonic() > self.until:
            end = "closed" if self.wire.ended else "silent"
            raise Failed(f"{self.way.name}: {end} after {answers} of {self.count} answers to a client that reads; "
                         f"{len(self.wire.out) + len(self.wire.plain_left)} bytes unsent; last: {bytes(self.wire.got[-200:])!r}")
        return moved

    def drop(self):
        self.wire.close()


class Daemon:
    """A process as the kernel sees it."""

    def __init__(self, name, part):
        self.name, self.part = name, part
        self.pid = part.process.pid

    def cpu_seconds(self):
        with open(f"/proc/{self.pid}/stat", encoding="ascii") as f:
            fields = f.read().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def descriptors(self):
        return len(os.listdir(f"/proc/{self.pid}/fd"))

    def is_at_rest(self):
        before = self.cpu_seconds()
        time.sleep(0.2)
        return self.cpu_seconds() - before <= 0.03

    def stop(self, begin):
        """Waits for the end; SIGTERM was sent at begin."""
        code = self.part.process.popen.wait(max(0, begin + STOP_SECONDS - time.monotonic()))
        self.part.process = None
        if code != 0:
            raise Failed(f"{self.name} ended with {code} on SIGTERM")


class Fuzzer:
    """The daemons of one stand under fire."""

    def __init__(self, stand):
        app, agent = stand.app, stand.agent
        self.daemons = [Daemon("notesd", app), Daemon("leasekeeperd", agent)]
        one, two = self.daemons
        self.ways = [Way("plain", one, ("127.0.0.1", app.port), APP, "/healthz"),
                     Way("tls", one, ("127.0.0.1", app.tls_port), APP, "/healthz", app.tls),
                     Way("agent", two, agent.socket, AGENT, "/agent/v1/health"),
                     Way("metrics", two, ("127.0.0.1", agent.metrics_port), METRICS, "/metrics")]
        self.weights = [3, 4, 2, 1]
        for way in self.ways:
            way.ask()
        self.used = {d: d.descriptors() for d in self.daemons}
        self.rounds = self.connections = 0

    def round(self, seed, number):
        """One round. Raises what is wrong, with how to play it again."""
        try:
            self._round(random.Random(f"{seed}:{number}"))
        except (Failed, OSError, AssertionError) as e:
            raise Failed(f"{type(e).__name__}: {e}\nagain: FUZZ_SEED={seed} FUZZ_ROUND={number} "
                         f"/usr/bin/python3 -B tests/lib/clients/connections.py") from e
        self.rounds += 1

    def _clients(self, rng):
        """The same connections for the same seed, whatever the daemons do: each draws from a source of its own."""
        for i in range(CONNECTIONS):
            way = rng.choices(self.ways, self.weights)[0]
            own = random.Random(rng.getrandbits(64))
            self.connections += 1
            try:
                yield Honest(way, own) if i < HONEST else Hostile(way, own)
            except OSError as e:
                raise Failed(f"{way.name}: no connection: {e}") from e

    def _round(self, rng):
        clients = []
        try:
            for client in self._clients(rng):
                clients.append(client)
                self._steps(clients, rng, 3)
            end = time.monotonic() + ROUND_SECONDS
            while any(not c.is_over for c in clients if isinstance(c, Honest)) or time.monotonic() < end:
                if not self._steps(clients, rng, 200) and all(c.is_over for c in clients):
                    break
            for way in self.ways:
                self._ask(way)
            self._wait_for_rest("with connections open")
        finally:
            for client in clients:
                client.drop()
        self._wait_for_rest("with all closed")
        for daemon in self.daemons:
            self._wait_for_descriptors(daemon)

    @staticmethod
    def _steps(clients, rng, count):
        open_ones = [c for c in clients if not c.is_over]
        moved = False
        for _ in range(min(count, len(open_ones) * 4)):
            moved |= rng.choice(open_ones).step()
        if open_ones and not moved:
            readable = select.poll()
            for client in open_ones:
                if not client.is_over:
                    readable.register(client.wire.sock, select.POLLIN)
            readable.poll(5)
        return moved

    @staticmethod
    def _ask(way):
        try:
            way.ask()
        except (OSError, AssertionError) as e:
            raise Failed(f"{way.name}: somebody who asks after the round is not answered: {type(e).__name__}: {e}") from e

    def _wait_for_rest(self, when):
        until = time.monotonic() + REST_SECONDS
        for daemon in self.daemons:
            if not daemon.part.process.running():
                raise Failed(f"{daemon.name} has ended")
            wait_until(f"{daemon.name} to be at rest {when}", daemon.is_at_rest, until - time.monotonic())

    def _wait_for_descriptors(self, daemon):
        # One more may come and go by itself (a database session, a stream): hundreds of connections lose more than that.
        wait_until(f"{daemon.name} to close what it has open: {daemon.descriptors()} descriptors, {self.used[daemon]} before",
                   lambda: daemon.descriptors() <= self.used[daemon] + 2, BACK_SECONDS)

    def stop(self, seed):
        """SIGTERM while connections of every kind are open."""
        rng = random.Random(f"{seed}:stop")
        clients = list(self._clients(rng))
        try:
            for _ in range(20):
                self._steps(clients, rng, 100)
            begin = time.monotonic()
            for daemon in self.daemons:
                os.kill(daemon.pid, signal.SIGTERM)
            for daemon in self.daemons:
                daemon.stop(begin)
        except (Failed, subprocess.TimeoutExpired) as e:
            raise Failed(f"{e}; again: FUZZ_SEED={seed} FUZZ_ROUND=stop /usr/bin/python3 -B tests/lib/clients/connections.py") from e
        finally:
            for client in clients:
                client.drop()


def fuzz(stand, seconds, seeds):
    """Plays each seed for its share of the time, then SIGTERM. Return: what was done, in words."""
    fuzzer = Fuzzer(stand)
    for seed in seeds:
        end, number = time.monotonic() + seconds / len(seeds), 0
        while time.monotonic() < end:
            fuzzer.round(seed, number)
            number += 1
    fuzzer.stop(seeds[-1])
    return f"{fuzzer.connections} connections in {fuzzer.rounds} rounds"


def play(stand):
    seconds = float(os.environ.get("FUZZ_SECONDS") or 20)
    seed = os.environ.get("FUZZ_SEED") or str(random.SystemRandom().randrange(1 << 32))
    print(f"FUZZ_SEED={seed}", flush=True)
    number = os.environ.get("FUZZ_ROUND")
    if not number:
        return fuzz(stand, seconds, [seed])
    fuzzer = Fuzzer(stand)
    if number != "stop":
        fuzzer.round(seed, number)
    fuzzer.stop(seed)
    return f"round {number} alone"


def main():
    scratch = Scratch("leasekeeper-fuzz")
    pair = stand = None
    try:
        pair = Pair(scratch)
        stand = Stand(scratch, pair, os.path.join(TOP, "build", "test-logs"))
        stand.start(CALM)
        print(play(stand))
        return 0
    except Failed as e:
        print(e, file=sys.stderr)
        if stand:
            print(f"logs: {stand.keep_logs('fuzz-connections')}", file=sys.stderr)
        return 1
    finally:
        if stand:
            stand.stop()
        if pair:
            pair.stop()
        scratch.remove()


if __name__ == "__main__":
    sys.exit(main())
