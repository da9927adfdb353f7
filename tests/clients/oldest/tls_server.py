"""Serves the certificate "tls". It prints its port, and then the serial number of each version."""

import socket
import threading

import leasekeeper


def serve():
    while True:
        with listener.accept()[0] as connection:
            connection.recv(1)


client = leasekeeper.Client(timeout=60)
assert client.get("tls").expires_at.tzinfo
context = client.server_ssl_context("tls")
context.num_tickets = 0  # A client that closes without reading its tickets would reset the connection.
listener = context.wrap_socket(socket.create_server(("127.0.0.1", 0)), server_side=True)
threading.Thread(target=serve, daemon=True).start()
print(listener.getsockname()[1], flush=True)
for secret in client.watch("tls"):
    print(secret.data["serial_number"].replace(":", ""), flush=True)
