"""An HTTP/1.1 server on $PORT for test_exec_relay.py. It responds with $USERNAME, and has no handler for SIGTERM.

Files in its directory change how it starts: with `crash` it exits, with `lock` it exits if another process runs, and with `sick` its
/health fails for as long as that file exists. With `deaf` it ignores SIGINT. It also listens on $ADMIN, if that is set,
once there is no file `late`. /upgrade switches to a protocol that answers each line, and /endless never ends.
"""

import fcntl
import http.server
import os
import resource
import signal
import sys
import threading
import time
from pathlib import Path

with open("starts", "a") as starts:
    print(os.getpid(), file=starts)
if Path("crash").exists():
    sys.exit(3)
if Path("lock").exists():
    fcntl.flock(os.open("lock", os.O_RDONLY), fcntl.LOCK_EX | fcntl.LOCK_NB)
if Path("deaf").exists():
    signal.signal(signal.SIGINT, signal.SIG_IGN)
WAS_SICK = Path("sick").exists()


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        self.path = self.path.partition("?")[0]
        if self.path == "/upgrade":
            self.wfile.write(b"HTTP/1.1 101 Switching Protocols\r\n\r\n")
            for _ in self.rfile:
                self.wfile.write(f"{os.environ['USERNAME']}\n".encode())
            return
        if self.path == "/endless":
            self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
            self.connection.settimeout(1)
            while True:
                try:
                    self.wfile.write(bytes(1 << 20))
                except TimeoutError:
                    Path("stalled").touch()
        if self.path == "/slow":
            Path("entered").touch()
            while not Path("finish").exists():
                time.sleep(0.02)
        if self.path == "/health":
            with open("checks", "a") as checks:
                print(os.getpid(), file=checks)
        text = {"/limit": str(resource.getrlimit(resource.RLIMIT_NOFILE)[0]), "/peer": self.client_address[0],
                "/input": os.readlink("/proc/self/fd/0")}
        body = text.get(self.path, os.environ["USERNAME"]).encode()
        self.send_response(500 if self.path == "/health" and WAS_SICK and Path("sick").exists() else 200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self):
        """Refuse the request before its body has arrived."""
        self.send_response(401)
        self.send_header("Content-Length", "0")
        self.end_headers()
        self.rfile.read(int(self.headers["Content-Length"]))

    def log_message(self, *_):
        pass


def serve(variable):
    while variable == "ADMIN" and Path("late").exists():
        time.sleep(0.02)
    http.server.ThreadingHTTPServer(("127.0.0.1", int(os.environ[variable])), Handler).serve_forever()


if "ADMIN" in os.environ:
    threading.Thread(target=serve, args=["ADMIN"], daemon=True).start()
serve("PORT")
