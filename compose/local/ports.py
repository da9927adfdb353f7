"""Hands out TCP ports that no other test process on this machine gets, in this checkout or in another."""

import os
import random
import socket
import threading
from collections.abc import Iterator

from programs import Failed

PORTS = range(20000, 32000)  # below the kernel's range for outgoing connections
BLOCK = 25

_claims: list[socket.socket] = []
_supplies: dict[int, Iterator[int]] = {}  # by network namespace, because ports and claims belong to one
_lock = threading.Lock()


def _bind(sock: socket.socket, address: str | tuple[str, int]) -> bool:
    try:
        sock.bind(address)
    except OSError:
        sock.close()
        return False
    return True


def _claimed_ports() -> Iterator[int]:
    """Claim blocks of ports by binding an abstract socket for each. The kernel releases them when the process exits."""
    blocks = PORTS[::BLOCK]
    for first in random.SystemRandom().sample(blocks, len(blocks)):
        claim = socket.socket(socket.AF_UNIX)
        if _bind(claim, f"\0leasekeeper-ports-{first}"):
            _claims.append(claim)
            yield from range(first, first + BLOCK)


def free_port() -> int:
    """Return a new port that is not in use. It stays claimed while its server is stopped, so the server can restart on it."""
    with _lock:
        for port in _supplies.setdefault(os.stat("/proc/thread-self/ns/net").st_ino, _claimed_ports()):
            with socket.socket() as probe:
                if _bind(probe, ("127.0.0.1", port)):
                    return port
    raise Failed(f"all ports from {PORTS[0]} to {PORTS[-1]} are in use or claimed by other tests")
