"""The conformance suite's driver for notesd, whose path is the argument. Each pool is one notesd process.

A statement is posted as a note. The trigger of ../drivers_notesd.py acts on it, and replaces the text with the session's user.
"""

import http.client
import json
import socket
import subprocess
import sys
import threading
import time
from typing import Any


class RequestError(Exception):
    """notesd responded with an error."""


class Notesd:
    def __init__(self, settings: dict[str, str]) -> None:
        self.port = int(settings["http_port"])
        self.workers: list[threading.Thread] = []
        self.stopping = threading.Event()
        self.outcomes: list[str] = []  # An empty string is a commit.
        self.process = subprocess.Popen(
            ["setpriv", "--pdeathsig", "KILL", sys.argv[1], "--listen", f"http://127.0.0.1:{self.port}", "--agent", settings["socket"],
             "--db-secret", settings["secret"], "--db-info-secret", "dbinfo", "--consumer", settings["consumer"], "--db-wait", "10s",
             "--db-lockout-limit", settings.get("lockout_limit", "0"), "--log-level", "debug", "--access-log", "off"],
            stdin=subprocess.DEVNULL, stdout=sys.stderr)
        while self.process.poll() is None:
            with socket.socket() as probe:
                if probe.connect_ex(("127.0.0.1", self.port)) == 0:
                    return
            time.sleep(0.02)
        raise RuntimeError(f"notesd exited with {self.process.returncode}")

    def request(self, path: str, body: object = None) -> tuple[int, Any]:
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)
        try:
            connection.request("POST" if body else "GET", path, json.dumps(body) if body else None,
                               {"Content-Type": "application/json"})
            response = connection.getresponse()
            return response.status, json.load(response)
        finally:
            connection.close()

    def query(self, sql: str) -> list[str]:
        status, note = self.request("/api/v1/notes", {"text": sql})
        if status == http.HTTPStatus.CREATED:
            status, note = self.request(f"/api/v1/notes/{note['id']}")
        if status != http.HTTPStatus.OK:
            raise RequestError(f"{status} {note} {self.request('/readyz')}")
        return [note["text"]]

    def load(self, workers: str, pause_ms: str, sql: str) -> list[str]:
        def work() -> None:
            while not self.stopping.is_set():
                try:
                    self.query(sql)
                    self.outcomes.append("")
                except (RequestError, OSError, http.client.HTTPException) as error:
                    self.outcomes.append(repr(error))
                self.stopping.wait(int(pause_ms) / 1000)

        self.stopping.clear()
        self.outcomes = []
        for _ in range(int(workers)):
            self.workers.append(threading.Thread(target=work, daemon=True))
            self.workers[-1].start()
        return []

    def stop(self) -> list[str]:
        self.stopping.set()
        while self.workers:
            self.workers.pop().join()
        errors = [outcome for outcome in self.outcomes if outcome]
        return [str(self.outcomes.count("")), str(len(errors)), *errors[:1]]

    def close(self) -> list[str]:
        self.stop()
        self.process.terminate()
        if self.process.wait():
            raise RuntimeError(f"notesd exited with {self.process.returncode}")
        return []


def main() -> None:
    pools: dict[str, Notesd] = {}
    for line in sys.stdin:
        verb, name, *fields = line.rstrip("\n").split("\t")
        reply = ["ok"]
        try:
            if verb == "open":
                pools[name] = Notesd(dict(field.split("=", 1) for field in fields))
            else:
                reply += getattr(pools[name], verb)(*fields)
        except RequestError as error:
            reply = ["error", str(error)]
        print(*reply, sep="\t", flush=True)


if __name__ == "__main__":
    main()
