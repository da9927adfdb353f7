"""tests/lib/fakes/mysql_wire.py: as much of MySQL's protocol as it takes to lose the answer to a committed INSERT."""

import itertools
import threading

from proxy import DOWN

PREPARE, EXECUTE = 0x16, 0x17


class Packets:
    """Whole packets of one direction, from pieces."""

    def __init__(self):
        self._left = b""

    def feed(self, data):
        self._left += data
        while len(self._left) >= 4:
            length = int.from_bytes(self._left[:3], "little")
            if len(self._left) < 4 + length:
                return
            yield self._left[4:4 + length]
            self._left = self._left[4 + length:]


class Cutter:
    """For a proxy's connections: of `every` answers to an INSERT one loses its last piece, and `word` is done to the connection."""

    def __init__(self, word, every):
        self.word, self.armed, self.cuts = word, False, 0
        self._every, self._turn, self._lock = every, itertools.count(1), threading.Lock()

    def connection(self):
        """Return: a Way's watch for one connection."""
        return Connection(self).watch

    def wants(self):
        with self._lock:
            if not self.armed or next(self._turn) % self._every:
                return False
            self.cuts += 1
            return True


class Connection:
    """Knows which of its statements are INSERTs, and follows the answer of the one that runs."""

    def __init__(self, cutter):
        self._cutter = cutter
        self._packets = {True: Packets(), False: Packets()}
        self._inserts, self._prepares, self._runs, self._rows = set(), None, False, False
        self._answered = False

    def watch(self, direction, data):
        is_answer = direction == DOWN
        ended = False
        for packet in self._packets[is_answer].feed(data):
            if is_answer:
                ended = self._answer(packet) or ended
            else:
                self._command(packet)
        return self._cutter.word if ended and self._cutter.wants() else None

    def _command(self, packet):
        self._runs = self._rows = self._answered = False
        self._prepares = None
        if packet[:1] == bytes([PREPARE]):
            self._prepares = packet[1:].startswith(b"INSERT")
        elif packet[:1] == bytes([EXECUTE]):
            self._runs = packet[1:5] in self._inserts

    def _answer(self, packet):
        """Return: was that the end of an INSERT's rows? The server sends it once it has committed."""
        is_first, self._answered = not self._answered, True
        if self._runs and is_first and packet[:1] == b"\0":  # MySQL has no RETURNING: the answer is one OK packet
            self._runs = False
            return True
        if self._prepares is not None and packet[:1] == b"\0":
            if self._prepares:
                self._inserts.add(packet[1:5])
            self._prepares = None
        elif self._runs and packet[:1] == b"\0":
            self._rows = True
        elif self._runs and self._rows and packet[:1] == b"\xfe":
            self._runs = False
            return True
        return False
