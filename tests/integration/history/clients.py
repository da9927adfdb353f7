"""Clients of notesd that write down each request and what came of it: the history that the checker reads."""

import http.client
import json
import random
import threading
import time

HEADERS = {"Content-Type": "application/json"}
PATIENCE = 10  # seconds: longer than notesd lets any request wait
TRIES = 4  # of a write whose outcome is unknown


class History:
    """What was done. Times: microseconds of the monotonic clock."""

    def __init__(self):
        self.operations = []
        self.newest = 0  # number of a note

    @staticmethod
    def now():
        return time.monotonic_ns() // 1000

    def add(self, **operation):
        self.operations.append(operation)  # one call: threads do not get in each other's way
        self.newest = max([self.newest] + [note["id"] for note in operation.get("notes", ())])

    def count(self, outcome):
        return sum(o["outcome"] == outcome for o in self.operations)

    def save(self, path):
        with open(path, "w", encoding="utf-8") as f:
            for operation in self.operations:
                f.write(json.dumps(operation) + "\n")


class Answer:
    """One answer; status 0: none came, and `sent` says whether the request may have arrived."""

    def __init__(self, status=0, body=None, etag="", sent=True):
        self.status, self.body, self.etag, self.sent = status, body or {}, etag, sent

    def outcome(self):
        """What is known of a write, by the contract of docs/notesd.8."""
        if self.status in (200, 201):
            return "done"
        if self.status == 0:
            return "unknown" if self.sent else "nothing"
        return "unknown" if "outcome-unknown" in self.body.get("type", "") else "nothing"


class Failure:
    """A request that got no answer of use."""

    def __init__(self, app, method, answer):
        self.app, self.method, self.status = app, method, answer.status
        self.begin, self.end, self.why = answer.begin / 1e6, answer.end / 1e6, answer.body.get("detail", "")

    def __str__(self):
        return f"{self.method} to app {self.app} after {self.end - self.begin:.2f} s: {self.status} {self.why}"


class Client(threading.Thread):
    """Sends one request after the other, to any of the apps, over HTTP and HTTPS. The seed alone decides which."""

    def __init__(self, number, seed, apps, history, pause=0.01):
        super().__init__(daemon=True)
        self.number, self.seed, self.apps, self.history, self.pause = number, seed, apps, history, pause
        self.ended = threading.Event()
        self.odd = []  # answers that no fault explains
        self.failures = []  # those that one may
        self._connections, self._known = {}, {}

    def run(self):
        turn = 0
        try:
            while not self.ended.wait(self.pause):
                turn += 1
                # Each turn has numbers of its own: what one request came to changes nothing for the next.
                self.turn(turn, random.Random(f"{self.seed} {self.number} {turn}"))
        except Exception as e:  # an answer that is none, or our own mistake: without this client the rest would look well
            self.odd.append(f"client {self.number} ended in turn {turn}: {e!r}")
        self.close()

    def close(self):
        for connection in self._connections.values():
            connection.close()

    def turn(self, turn, chance):
        way = chance.randrange(len(self.apps)), chance.random() < 0.5
        what, where = chance.random(), chance.random()
        if turn % 20 == 0:  # two clients, one note
            self.write(way, f"shared {self.number // 2} {turn}", f"shared {self.number // 2} {turn}", chance)
        elif what < 0.45:
            text = f"{self.number} {turn}"
            self.write(way, text, f"key {text}" if chance.random() < 0.6 else None, chance)
            self.list((chance.randrange(len(self.apps)), way[1]), 20)  # is it there?
        elif what < 0.6:
            # Old ones, and those that are just being written.
            self.get(way, max(1, self.history.newest + 3 - int(where ** 4 * self.history.newest)))
        elif what < 0.9:
            self.list(way, chance.choice([1, 5, 20]))
        else:
            self.leaf(way, chance.choice([2, 10, 100]), pages=3)

    def ask(self, way, method, path, body=None, headers=None):
        """way: (number of the app, by TLS). Return: the answer; begin and end stand in it."""
        connection = self._connections.get(way)
        if not connection:
            connection = self._connections[way] = self.apps[way[0]].connection(way[1], timeout=PATIENCE)
        begin, is_sent = self.history.now(), False
        try:
            if connection.sock is None:
                connection.connect()
            is_sent = True
            connection.request(method, path, body, headers or {})
            reply = connection.getresponse()
            text = reply.read()
            answer = Answer(reply.status, json.loads(text) if text else {}, reply.headers.get("ETag", ""))
        except (OSError, http.client.HTTPException) as e:
            connection.close()
            answer = Answer(sent=is_sent, body={"detail": f"{type(e).__name__}: {e}"})
        answer.begin, answer.end = begin, self.history.now()
        if answer.status in (0, 429, 503):
            self.failures.append(Failure(way[0], method, answer))
        elif answer.status not in (200, 201, 304, 404):
            self.odd.append(f"client {self.number}: {method} {path}: {answer.status} {answer.body}")
        return answer

    # Writes

    def write(self, way, text, key, chance):
        """Sends a note, and where nobody knows what became of it again under its key, mostly."""
        for _ in range(TRIES):
            headers = {**HEADERS, **({"Idempotency-Key": key} if key else {})}
            answer = self.ask(way, "POST", "/api/v1/notes", json.dumps({"text": text}), headers)
            outcome = answer.outcome()
            self.history.add(client=self.number, kind="add", call=answer.begin, **{"return": answer.end}, outcome=outcome, text=text,
                             status=answer.status, notes=[answer.body] if outcome == "done" else [])
            key = key or answer.body.get("idempotency_key")
            if outcome != "unknown" or not key or chance.random() < 0.2:
                return
            way = chance.randrange(len(self.apps)), way[1]
            self.ended.wait(0.05)

    # Reads

    def get(self, way, number):
        answer = self.read(way, f"/api/v1/notes/{number}")
        if answer:
            self.note_read(answer, kind="get", id=number, notes=[answer.body] if answer.status == 200 else [])
        return answer

    def list(self, way, limit, before=0):
        answer = self.read(way, f"/api/v1/notes?limit={limit}" + (f"&before={before}" if before else ""))
        if answer:
            self.note_read(answer, kind="list", limit=limit, before=before, next=answer.body["next"] or 0, notes=answer.body["notes"])
        return answer

    def leaf(self, way, limit, pages=1 << 30):
        """From page to page. Return: was each of them answered?"""
        before = 0
        while pages:
            answer = self.list(way, limit, before)
            if not answer or not answer.body["next"]:
                return bool(answer)
            before, pages = answer.body["next"], pages - 1
        return True

    def note_read(self, answer, **more):
        self.history.add(client=self.number, call=answer.begin, **{"return": answer.end}, outcome="done", **more)

    def read(self, way, path):
        """Return: the answer; None: there was none of use. A 304 counts as the content that it confirms."""
        known = self._known.get(path)
        answer = self.ask(way, "GET", path, headers={"If-None-Match": known.etag} if known else {})
        if answer.status == 304:
            answer.status, answer.body = 200, known.body
        elif answer.status == 200:
            self._known = {path: answer}
        return answer if answer.status in (200, 404) else None


class Clients:
    """A crowd of them; with `with`."""

    def __init__(self, seed, apps, count=8, pause=0.01):
        self.history = History()
        self._clients = [Client(n, seed, apps, self.history, pause) for n in range(count)]

    def __enter__(self):
        for client in self._clients:
            client.start()
        return self

    def __exit__(self, *error):
        for client in self._clients:
            client.ended.set()
        for client in self._clients:
            client.join(TRIES * PATIENCE)

    @property
    def odd(self):
        return [fault for client in self._clients for fault in client.odd]

    @property
    def failures(self):
        return [failure for client in self._clients for failure in client.failures]


def read_all(apps, history):
    """When all is well again: each app shows each note, in lists and (up to a thousand) alone. Return: what is wrong."""
    written = sorted({note["id"] for o in history.operations if o["kind"] == "add" for note in o["notes"]})
    faults, some = [], written[::len(written) // 1000 + 1]
    for number in range(len(apps)):
        reader = Client(1000 + number, 0, apps, history)
        if not reader.leaf((number, False), 100):
            faults.append(f"app {number} cannot list the notes, though all is well")
        faults += [f"app {number} cannot show note {n}, though all is well" for n in some if not reader.get((number, True), n)]
        faults += reader.odd
        reader.close()
    return faults
