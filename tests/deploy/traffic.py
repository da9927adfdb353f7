"""A client that keeps reading and writing notes while a test does something to the service."""

import http.client
import itertools
import json
import threading
import time

from backends import wait_until


def request(address, host, method="GET", path="/api/v1/notes?limit=1", body=None):
    """Return the status of one request on a new connection, or the text of the connection's error."""
    connection = http.client.HTTPConnection(*address, timeout=20)
    try:
        connection.request(method, path, body, {"Host": host, "Content-Type": "application/json"})
        response = connection.getresponse()
        response.read()
        return response.status
    except (OSError, http.client.HTTPException) as error:
        return repr(error)
    finally:
        connection.close()


class Traffic:
    """Sends up to 40 requests a second, without retries, to each of addresses() in turn. Fails the test if any request fails."""

    def __init__(self, addresses, host):
        self._addresses, self._host = addresses, host
        self._sent, self._failures = 0, []
        self._stop = threading.Event()
        self._thread = threading.Thread(target=self._send, daemon=True)

    def _send(self):
        for turn in itertools.count():
            addresses = self._addresses()
            address = addresses[turn // 2 % len(addresses)] if addresses else None
            write = ("POST", "/api/v1/notes", json.dumps({"text": f"note {turn}"})) if turn % 2 else ()
            outcome = request(address, self._host, *write) if address else "no instance is available"
            if outcome not in (200, 201):
                self._failures.append((time.strftime("%T"), address, outcome))
            self._sent += 1
            if self._stop.wait(0.025):
                return

    def _wait_for_more(self):
        goal = self._sent + 40
        wait_until("40 more requests", lambda: self._sent >= goal, 90)

    def __enter__(self):
        self._thread.start()
        self._wait_for_more()
        return self

    def __exit__(self, kind, error, trace):
        try:
            if kind is None:
                self._wait_for_more()
        finally:
            self._stop.set()
            self._thread.join()
        print(f"{len(self._failures)} of {self._sent} requests failed")
        assert kind or not self._failures, self._failures[:20]
