"""The agent's socket API (docs/PROTOCOL.md): requests, events and consumer IDs."""

from __future__ import annotations

import contextlib
import dataclasses
import errno
import http.client
import itertools
import json
import os
import re
import socket
import sys
from collections.abc import Iterator, Mapping
from datetime import datetime
from typing import Any


class Error(Exception):
    """A secret is not available. The message never contains a secret value."""

    def __init__(self, message: str, status: int | None = None) -> None:
        super().__init__(message)
        self.status = status  # The agent's HTTP status, or None if there was no usable response.

    @property
    def permanent(self) -> bool:
        """Whether retrying is pointless until somebody changes the configuration."""
        return self.status is not None and self.status < 500 and self.status not in (408, 429)


class _Data(dict[str, Any]):
    def __repr__(self) -> str:
        return "{" + ", ".join(f"{key!r}: <hidden>" for key in self) + "}"


@dataclasses.dataclass(frozen=True)
class Secret:
    """One version of a secret. Compare versions only for equality. expires_at is None if there is no expiry."""

    name: str
    version: int
    expires_at: datetime | None
    data: Mapping[str, Any]
    grace_ms: int | None = None  # None if the version has no lease.


def parse_expiry(body: dict[str, Any]) -> datetime | None:
    return datetime.fromisoformat(body["expires_at"][:19] + "+00:00") if body["expires_at"] else None


def parse_secret(body: dict[str, Any]) -> Secret:
    return Secret(body["name"], body["version"], parse_expiry(body), _Data(body["data"]), body.get("grace_ms"))


@contextlib.contextmanager
def request(sock: socket.socket, path: str, target: str, body: object = None) -> Iterator[http.client.HTTPResponse]:
    """Connect sock to path and send a GET, or a POST with a body. Every failure, also in reading the response, raises Error."""
    connection = http.client.HTTPConnection("localhost")
    connection.sock = sock
    try:
        sock.connect(path)
        with contextlib.suppress(BrokenPipeError):  # At its connection limit, the agent responds without reading the request.
            connection.request("POST" if body else "GET", f"/agent/v1/{target}", json.dumps(body).encode() if body else None,
                               {"Content-Type": "application/json", "X-Vault-Request": "true"})
        with contextlib.closing(http.client.HTTPResponse(sock)) as response:
            response.begin()
            if response.status >= 300:
                reason = "; ".join(json.load(response)["errors"])
                hint = " (the secret does not exist, or no allow block admits this process)" if response.status == 403 else ""
                raise Error(f"the agent at {path} returned status {response.status}: {reason}{hint}", response.status)
            yield response
        return
    except OSError as error:
        failure = Error(f"cannot reach the agent at {path}: {error}")
    except (http.client.HTTPException, ValueError, LookupError, TypeError) as error:
        failure = Error(f"the agent at {path} sent an incomplete or malformed response ({type(error).__name__})")
    finally:
        sock.close()
    try:
        raise failure
    finally:
        failure.__context__ = None  # A parser's exception may quote the response, and "from None" would only hide it.


def events(response: http.client.HTTPResponse) -> Iterator[tuple[str, Any]]:
    """Yield the type and data of each event. The type of a keep-alive comment is empty."""
    fields: dict[bytes, bytes] = {}
    for line in response:
        if line.strip():
            key, _, value = line.partition(b":")
            fields[key] = value.strip()
        else:
            yield fields.get(b"event", b"").decode(), json.loads(fields.get(b"data", b"null"))
            fields = {}


def claim_consumer_id(prefix: str | None) -> tuple[str, socket.socket]:
    """Return the first free ID of PREFIX, PREFIX.1, PREFIX.2 and so on, and the socket that reserves it until it is closed.

    Live processes must not share an ID, or one would acknowledge for the other. A process ID would be unique, but every exited
    worker would then leave a consumer behind that delays the next revocation. Here its successor takes over the ID.
    """
    if prefix is None:
        # An abstract socket address is unique only in its network namespace, and containers may share the agent.
        program = os.path.basename(sys.argv[0].removesuffix("/__main__.py"))
        program = re.sub(r"[^A-Za-z0-9_.-]", "_", program)[:40].strip("-") or "python"
        prefix = f"{program}-{os.stat('/proc/self/ns/net').st_ino:x}"
    reservation = socket.socket(socket.AF_UNIX)
    for slot in itertools.count():
        consumer = f"{prefix[:58]}.{slot}" if slot else prefix
        try:
            reservation.bind(f"\0leasekeeper/{os.geteuid()}/{consumer}")
            break
        except OSError as error:
            if error.errno != errno.EADDRINUSE:
                reservation.close()
                raise
    return consumer, reservation
