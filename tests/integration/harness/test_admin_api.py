"""The fixtures' connections to Vault stay open, and a write is repeated only if the server has not read it."""

import http.client
import http.server
import os
import select
import threading

import pytest

from servers import AdminApi


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.server.paths.append(self.path)
        if self.path == "/v1/no-response":
            self.close_connection = True
            return
        self.send_response(204)
        self.end_headers()
        if self.path == "/v1/reset-the-next":
            select.select([self.connection], [], [], 60)
            os.close(self.connection.detach())  # The usual shutdown() would end the stream before the reset.
            self.close_connection = True


@pytest.fixture
def server():
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.paths = []
        server.api = AdminApi(f"http://127.0.0.1:{server.server_port}", None)
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield server
        server.shutdown()


def test_unread_write_is_repeated(server):
    server.api.write("reset-the-next")
    server.api.write("second")
    assert server.paths == ["/v1/reset-the-next", "/v1/second"]


def test_write_that_the_server_has_read_is_not_repeated(server):
    server.api.write("first")
    with pytest.raises(http.client.RemoteDisconnected):
        server.api.write("no-response")
    assert server.paths == ["/v1/first", "/v1/no-response"]
