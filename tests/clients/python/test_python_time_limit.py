"""The time limit of a pool's last query counts only the time for which the server is silent."""

import socket
import time

import pytest

from leasekeeper._drivers import time_limit

LIMIT = 0.1


def test_silent_connection_is_broken():
    client, server = socket.socketpair()
    with client, server, pytest.raises(TimeoutError), time_limit(client, LIMIT):
        if not client.recv(1):
            raise EOFError


def test_connection_survives_if_the_program_is_too_busy_to_read_the_response():
    client, server = socket.socketpair()
    with client, server:
        server.send(b"1")
        with time_limit(client, LIMIT):
            time.sleep(5 * LIMIT)  # This stands for other work on the program's event loop.
        assert client.recv(1) == b"1"
        assert client.send(b"2") == 1
