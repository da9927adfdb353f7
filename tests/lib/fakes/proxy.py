"""tests/lib/fakes/proxy.py: a proxy of bytes that breaks what goes through it, on cue.

    with Proxy(("127.0.0.1", vault.port), seed=7) as proxy:     # listens on proxy.port; a path in place of an address is a socket
        proxy.way = Way(delay=0.1, rate=2000)                   # from now on, for all connections, in both directions
        proxy.plan(Way(then="reset", after=300))                # the next new connection alone; its answers pass 300 bytes, then RST
        proxy.reset()                                           # what is open now

What a direction does to bytes is a Way. A connection that has a plan of its own keeps it; all others go by proxy.way, which may be
changed at any time. `watch` sees each piece before it is passed on and may say what becomes of it: it knows the protocol, not we.
"""

import dataclasses
import os
import random
import select
import socket
import struct
import threading
import typing

UP, DOWN = "up", "down"  # to the server, to the client


@dataclasses.dataclass
class Way:
    """What becomes of bytes. `then` happens once `after` bytes have passed in `direction`, to the whole connection."""

    delay: float = 0.0    # seconds before each piece is passed on
    jitter: float = 0.0   # up to so many more, by the seed
    rate: float = 0.0     # bytes a second; 0: as they come
    pieces: int = 0       # cut into pieces of 1 to so many bytes, by the seed
    then: str = ""        # "reset", "close", "hang" (nothing passes any more, and nobody is told)
    after: int = 0
    direction: str = DOWN
    watch: typing.Callable = None  # (direction, bytes) -> one of the words of `then`, or None to pass them on


class Link:
    """One connection, by two threads."""

    def __init__(self, proxy, near, plan, seed):
        self.proxy, self.near, self.plan = proxy, near, plan
        self.random = random.Random(seed)
        self.far, self.passed, self.over, self.ending = None, {UP: 0, DOWN: 0}, threading.Event(), threading.Lock()

    def run(self):
        try:
            self.far = connect(self.proxy.target, self.proxy.source)
        except OSError:
            self.end(reset=True)
            return
        threading.Thread(target=self._carry, args=(DOWN, self.far, self.near), daemon=True).start()
        self._carry(UP, self.near, self.far)

    @property
    def way(self):
        return self.plan or self.proxy.way

    def _carry(self, direction, source, target):
        try:
            while not self.over.is_set():
                readable = select.poll()
                readable.register(source, select.POLLIN)
                if not readable.poll(200):
                    continue
                data = source.recv(65536)
                if not data:
                    target.shutdown(socket.SHUT_WR)  # the other direction may go on
                    return
                self._pass(direction, data, target)
        except (OSError, ValueError):  # ValueError: closed by end()
            self.end()

    def _pass(self, direction, data, target):
        while data and not self.over.is_set():
            way = self.way
            size = self.random.randint(1, way.pieces) if way.pieces else len(data)
            left = way.after - self.passed[direction] if way.then and way.direction == direction else size
            piece, data = data[:max(0, min(size, left))], data[max(0, min(size, left)):]
            word = way.watch(direction, piece) if way.watch and piece else None
            if piece and not word:
                self.over.wait(way.delay + self.random.random() * way.jitter + (len(piece) / way.rate if way.rate else 0))
                target.sendall(piece)
                self.passed[direction] += len(piece)
            if word or left <= size and way.then and way.direction == direction:
                self.do(word or way.then)

    def do(self, word):
        if word == "hang":
            self.over.wait()
        self.end(reset=word == "reset")

    def end(self, reset=False):
        with self.ending:  # both threads, and the test, may want it
            if self.over.is_set():
                return
            self.over.set()
        for end in (self.near, self.far):
            if end:
                if reset:  # SO_LINGER of 0 makes close() send RST
                    end.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                else:
                    hang_up(end)
                end.close()
        self.proxy.gone(self)


def hang_up(end):
    try:
        end.shutdown(socket.SHUT_RDWR)
    except OSError:
        pass


def connect(target, source=None):
    if isinstance(target, str):
        end = socket.socket(socket.AF_UNIX)
        end.connect(target)
        return end
    end = socket.create_connection(target, 10, source and (source, 0))
    end.settimeout(None)
    end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return end


class Proxy:
    """target, listen: (host, port), or the path of a socket."""

    def __init__(self, target, listen=("127.0.0.1", 0), seed=0, way=None):
        self.target, self.listen, self.seed = target, listen, seed
        self.way = way or Way()
        self.connects = 0
        self.source = None  # New connections to the target come from this loopback address.
        self._plans, self._links, self._lock, self._listener = [], set(), threading.Lock(), None
        self.up()

    def __enter__(self):
        return self

    def __exit__(self, *error):
        self.close()

    @property
    def port(self):
        return self.listen[1]

    def up(self):
        """Listens, where it did before."""
        is_path = isinstance(self.listen, str)
        listener = socket.socket(socket.AF_UNIX if is_path else socket.AF_INET)
        if not is_path:
            listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind(self.listen)
        if is_path:
            os.chmod(self.listen, 0o666)
        else:
            self.listen = listener.getsockname()
        listener.listen(1024)
        self._listener = listener
        threading.Thread(target=self._accept, args=(listener,), daemon=True).start()

    def _accept(self, listener):
        while True:
            try:
                near, _ = listener.accept()
            except OSError:
                return
            with self._lock:
                self.connects += 1
                link = Link(self, near, self._plans.pop(0) if self._plans else None, f"{self.seed} {self.connects}")
                self._links.add(link)
            threading.Thread(target=link.run, daemon=True).start()

    def plan(self, *ways):
        """For the next new connections, one each."""
        with self._lock:
            self._plans.extend(ways)

    def links(self):
        with self._lock:
            return list(self._links)

    def gone(self, link):
        with self._lock:
            self._links.discard(link)

    def reset(self):
        """RST on all that is open."""
        for link in self.links():
            link.end(reset=True)

    def down(self):
        """New connections are refused, open ones end."""
        if self._listener:
            hang_up(self._listener)
            self._listener.close()
            self._listener = None
            if isinstance(self.listen, str):
                os.unlink(self.listen)
        for link in self.links():
            link.end()

    def close(self):
        self.down()
