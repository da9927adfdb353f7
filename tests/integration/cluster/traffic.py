"""Clients of notesd during a fault: each request is remembered with what came of it, and each note is looked for afterwards."""

import dataclasses
import http.client
import threading
import time

PAUSE = 0.1  # seconds between the requests of one client
PATIENCE = 30  # seconds: longer than notesd lets any request wait


@dataclasses.dataclass
class Request:
    """One request. Times: of time.monotonic()."""

    text: str  # empty: a read
    begun: float
    ended: float = 0
    status: int = 0  # 0: no answer
    answer: str = ""

    @property
    def key(self):
        return self.text.replace(" ", "-")

    def is_good(self):
        return self.status == (201 if self.text else 200)

    def is_unknown(self):
        return self.status == 503 and "outcome-unknown" in self.answer

    def __str__(self):
        return f"{self.text or 'read'} after {self.ended - self.begun:.2f} s: {self.status} {self.answer[:200]}"


class Traffic:
    """Readers and writers, each with one request at a time, until the block ends."""

    def __init__(self, app, name, readers=3, writers=3):
        self.app, self.name = app, name
        self.requests = []
        self._ended = threading.Event()
        self._threads = [threading.Thread(target=self._run, args=(number, number < writers), daemon=True)
                         for number in range(readers + writers)]

    def __enter__(self):
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *error):
        self._ended.set()
        for thread in self._threads:
            thread.join(PATIENCE + 5)
        print(self.summary())

    def _run(self, number, writes):
        turn = 0
        while not self._ended.is_set():
            turn += 1
            self.requests.append(self.send(f"{self.name} {number} {turn}" if writes else ""))
            self._ended.wait(PAUSE)

    def send(self, text):
        """A read, or a note under a key of its own. Return: the Request."""
        request = Request(text, time.monotonic())
        connection = self.app.connection(timeout=PATIENCE)
        try:
            if text:
                connection.request("POST", "/api/v1/notes", f'{{"text": "{text}"}}',
                                   {"Content-Type": "application/json", "Idempotency-Key": request.key})
            else:
                connection.request("GET", "/api/v1/notes")
            answer = connection.getresponse()
            request.answer = answer.read().decode()
            request.status = answer.status
        except (OSError, http.client.HTTPException) as e:
            request.answer = f"{type(e).__name__}: {e}"
        finally:
            connection.close()
        request.ended = time.monotonic()
        return request

    @property
    def reads(self):
        return [r for r in self.requests if not r.text]

    @property
    def writes(self):
        return [r for r in self.requests if r.text]

    def failed(self, requests):
        return [r for r in requests if not r.is_good()]

    def summary(self):
        def of(requests):
            slowest = max((r.ended - r.begun for r in requests), default=0)
            return f"{len(requests)}, {len(self.failed(requests))} failed, slowest {slowest:.2f} s"
        unknown = sum(r.is_unknown() for r in self.writes)
        return f"{self.name}: reads {of(self.reads)}; writes {of(self.writes)} ({unknown} unknown)"

    def settle(self):
        """What is unknown is sent again under its key. Return: the texts that were confirmed, and those refused for certain."""
        confirmed, refused = [], []
        for write in self.writes:
            assert write.status, f"no answer: {write}"
            if write.is_unknown():
                again = self.send(write.text)
                assert again.status in (200, 201), f"{write}; then {again}"
                write = again
            (confirmed if write.status in (200, 201) else refused).append(write.text)
        return confirmed, refused
