"""Runs as another user id: asks the agent's socket, follows a watch, tries to open files. Passed to python3 -c."""

import contextlib
import http.client
import json
import os
import socket
import sys
import traceback


class UnixConnection(http.client.HTTPConnection):
    """http.client over a UNIX socket; not daemons.py's, which this user may not be able to read."""

    def __init__(self, path):
        super().__init__("localhost", timeout=70)
        self._path = path

    def connect(self):
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self._path)


def ask(path, method, target, body=None, headers=None):
    headers = dict(headers or {})
    if body is not None:
        headers.setdefault("Content-Type", "application/json")
        body = json.dumps(body)
    with contextlib.closing(UnixConnection(path)) as connection:
        connection.request(method, target, body, headers)
        answer = connection.getresponse()
        return {"status": answer.status, "headers": {k.lower(): v for k, v in answer.getheaders()}, "text": answer.read().decode()}


def watch(path, consumer, *names):
    """Prints each event as a JSON line; acknowledges each version as the well-behaved consumer that it is."""
    target = "/agent/v1/watch?" + "&".join("name=" + n for n in names) + "&consumer=" + consumer
    connection = UnixConnection(path)
    connection.request("GET", target)
    answer = connection.getresponse()
    if answer.status != 200:
        print(json.dumps({"event": "refused", "status": answer.status}), flush=True)
        return
    event = {}
    while True:
        line = answer.readline().decode()
        if not line:
            print(json.dumps({"event": "end"}), flush=True)
            return
        line = line.rstrip("\r\n")
        if line.startswith(":"):
            continue
        if line:
            key, _, value = line.partition(":")
            value = value.removeprefix(" ")
            event[key] = event[key] + "\n" + value if key in event else value
            continue
        if event:
            event["data"] = json.loads(event.get("data", "null"))
            print(json.dumps(event), flush=True)
            if event.get("event") == "secret":
                ask(path, "POST", f"/agent/v1/secrets/{event['data']['name']}/ack",
                    {"version": event["data"]["version"], "consumer": consumer})
        event = {}


def touch(path):
    """Return the name of the error that opening or listing the path gives, or None."""
    try:
        if os.path.isdir(path):
            os.listdir(path)
        else:
            with open(path, "rb") as f:
                f.read(1)
    except OSError as e:
        return type(e).__name__
    return None


def serve():
    """Read one call per line, a JSON list of a function's name and its arguments, and print its outcome."""
    for line in sys.stdin:
        name, *arguments = json.loads(line)
        try:
            outcome = {"value": {"ask": ask, "touch": touch}[name](*arguments)}
        except Exception:
            outcome = {"error": traceback.format_exc()}
        print(json.dumps(outcome), flush=True)


if __name__ == "__main__":
    {"serve": serve, "watch": watch}[sys.argv[1]](*sys.argv[2:])
