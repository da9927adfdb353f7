"""The marker for tests that need the address ::1, which many containers lack."""

import socket

import pytest


def has_loopback_address():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True


needs_ipv6 = pytest.mark.skipif(not has_loopback_address(), reason="needs the IPv6 address ::1")
