"""An HTTP proxy on loopback that supports only CONNECT."""

import contextlib
import select
import socket
import socketserver
import threading


class Tunnel(socketserver.BaseRequestHandler):
    """A proxy that connects to the port of a CONNECT request on loopback, whatever the host is."""

    def handle(self):
        tls = self.server.tls
        with contextlib.suppress(OSError), tls.wrap_socket(self.request, server_side=True) if tls else self.request as client:
            words = client.recv(65536).split()
            if words[:1] != [b"CONNECT"]:
                return
            self.server.targets.add(words[1].decode())
            with socket.create_connection(("127.0.0.1", int(words[1].split(b":")[1]))) as server:
                client.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
                while data := (source := select.select([client, server], [], [])[0][0]).recv(65536):
                    (server if source is client else client).sendall(data)


@contextlib.contextmanager
def connect_proxy(tls=None):
    """Yield the server. Its `targets` has the HOST:PORT of each request."""
    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Tunnel) as server:
        server.tls, server.targets, server.daemon_threads = tls, set(), True
        server.url = f"{'https' if tls else 'http'}://127.0.0.1:{server.server_address[1]}"
        threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
        try:
            yield server
        finally:
            server.shutdown()
