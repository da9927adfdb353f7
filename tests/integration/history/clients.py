"""The workload of the history tests, and the record of its operations that the checker reads."""

import json
import random
import time

from load import NOTES, Client, Load

FAILED = (0, 429, 503)  # The statuses that a fault may explain.
TRIES = 4  # of a write whose outcome is unknown


class History:
    """What was done. Times: microseconds of the monotonic clock."""

    def __init__(self):
        self.operations = []
        self.newest = 0  # number of a note

    def add(self, request, **operation):
        operation.update({"call": int(request.begun * 1e6), "return": int(request.ended * 1e6)})
        self.operations.append(operation)  # one call: threads do not get in each other's way
        self.newest = max([self.newest] + [note["id"] for note in operation.get("notes", ())])

    def count(self, outcome):
        return sum(o["outcome"] == outcome for o in self.operations)

    def save(self, path):
        with open(path, "w", encoding="utf-8") as f:
            for operation in self.operations:
                f.write(json.dumps(operation) + "\n")


class Recorder(Client):
    """Sends random requests to any of the apps, over HTTP and HTTPS. Only the seed decides which."""

    timeout_seconds = 10

    def __init__(self, number, seed, apps, history):
        super().__init__(None, str(number), keep_alive=True)
        self.number, self.seed, self.apps, self.history = number, seed, apps, history
        self._known = {}

    def turn(self, turn):
        # Each turn has its own generator, so the outcome of one request does not change the next.
        chance = random.Random(f"{self.seed} {self.number} {turn}")
        way = chance.choice(self.apps), chance.random() < 0.5
        what, where = chance.random(), chance.random()
        if turn % 20 == 0:  # two clients, one note
            self.write(way, f"shared {self.number // 2} {turn}", f"shared {self.number // 2} {turn}", chance)
        elif what < 0.45:
            text = f"{self.number} {turn}"
            self.write(way, text, f"key {text}" if chance.random() < 0.6 else None, chance)
            self.list((chance.choice(self.apps), way[1]), 20)  # is it there?
        elif what < 0.6:
            # Old ones, and those that are just being written.
            self.get(way, max(1, self.history.newest + 3 - int(where ** 4 * self.history.newest)))
        elif what < 0.9:
            self.list(way, chance.choice([1, 5, 20]))
        else:
            self.leaf(way, chance.choice([2, 10, 100]), pages=3)

    # Writes

    def write(self, way, text, key, chance):
        """Sends a note, and where nobody knows what became of it again under its key, mostly."""
        for _ in range(TRIES):
            request = self.send(*way, NOTES, text, {"Idempotency-Key": key} if key else {})
            body = json.loads(request.body) if request.status else {}
            outcome = "done" if request.status in (200, 201) else "unknown" if request.is_unknown() else "nothing"
            self.history.add(request, client=self.number, kind="add", outcome=outcome, text=text, status=request.status,
                             notes=[body] if outcome == "done" else [])
            key = key or body.get("idempotency_key")
            if outcome != "unknown" or not key or chance.random() < 0.2:
                return
            way = chance.choice(self.apps), way[1]
            time.sleep(0.05)

    # Reads

    def get(self, way, number):
        request, body = self.read(way, f"{NOTES}/{number}")
        if body:
            self.history.add(request, client=self.number, kind="get", outcome="done", id=number,
                             notes=[] if request.status == 404 else [body])
        return body

    def list(self, way, limit, before=0):
        request, body = self.read(way, f"{NOTES}?limit={limit}" + (f"&before={before}" if before else ""))
        if body:
            self.history.add(request, client=self.number, kind="list", outcome="done", limit=limit, before=before,
                             next=body["next"] or 0, notes=body["notes"])
        return body

    def leaf(self, way, limit, pages=1 << 30):
        """Follow the pages of the list. Return whether each one arrived."""
        before = 0
        while pages:
            page = self.list(way, limit, before)
            if not page or not page["next"]:
                return bool(page)
            before, pages = page["next"], pages - 1
        return True

    def read(self, way, path):
        """Return the request and the parsed body, which is None after a failure. A 304 yields the body that it confirms."""
        known = self._known.get(path)
        request = self.send(*way, path, "", {"If-None-Match": known.headers.get("ETag", "")} if known else {})
        if request.status == 200:
            self._known = {path: request}
        source = known if request.status == 304 else request
        return request, json.loads(source.body) if source.status in (200, 404) else None


def recorded_load(seed, apps, history, pause=0.01):
    return Load(clients=[Recorder(number, seed, apps, history) for number in range(8)], pause=pause)


def unexpected(requests):
    """Describe the responses that no fault explains."""
    return [str(request) for request in requests if request.status not in (200, 201, 304, 404, *FAILED)]


def read_all(apps, history):
    """When all is well again: each app shows each note, in lists and (up to a thousand) alone. Return: what is wrong."""
    written = sorted({note["id"] for o in history.operations if o["kind"] == "add" for note in o["notes"]})
    faults, some = [], written[::len(written) // 1000 + 1]
    for number, app in enumerate(apps):
        reader = Recorder(1000 + number, 0, apps, history)
        if not reader.leaf((app, False), 100):
            faults.append(f"app {number} cannot list the notes, though all is well")
        faults += [f"app {number} cannot show note {n}, though all is well" for n in some if not reader.get((app, True), n)]
        faults += unexpected(reader.log)
        reader.close()
    return faults
