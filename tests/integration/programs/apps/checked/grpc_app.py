"""A gRPC server that stores each message and responds with its database user, and a client with one channel."""

import concurrent.futures
import json
import os
import signal

import grpc
from notes import store

ADDRESS = f"127.0.0.1:{os.environ['PORT']}"


def client():
    """The channel has gRPC's defaults: no retry policy, and calls that fail while it cannot connect."""
    return grpc.insecure_channel(ADDRESS).unary_unary("/Notes/Store", str.encode, bytes.decode)


if __name__ == "__main__":
    method = grpc.unary_unary_rpc_method_handler(lambda body, _: store(body), bytes.decode, str.encode)
    service = grpc.method_handlers_generic_handler("Notes", {"Store": method})
    options = list(json.loads(os.environ["SERVER_OPTIONS"]).items())
    server = grpc.server(concurrent.futures.ThreadPoolExecutor(4), [service], options=options)
    server.add_insecure_port(ADDRESS)
    server.start()
    signal.signal(signal.SIGTERM, lambda *_: server.stop(30))
    server.wait_for_termination()
