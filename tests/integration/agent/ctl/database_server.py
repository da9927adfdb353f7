"""An HTTP/1.1 server on $PORT that logs in to the database for each request. It responds with $USERNAME, or with status 500.

Its argument is the database's socket, and it has no handler for SIGTERM. /bug always fails, /slow waits for the file `finish`, and
/activation responds with $LISTEN_FDS. While the file `maintenance` exists, every request fails; while `stuck` exists, /health waits.
If `migrates` exists, the server also logs in before it listens, and exits if that fails. With `retries`, it tries again instead.
While `abort` exists, a failure closes the connection without a response.
"""

import http.server
import os
import sys
import time
from pathlib import Path

import pymysql

with open("starts", "a") as starts:
    print(os.getpid(), file=starts)


def can_log_in():
    try:
        pymysql.connect(unix_socket=sys.argv[1], user=os.environ["USERNAME"], password=os.environ["PASSWORD"]).close()
    except pymysql.Error:
        return False
    return True


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        path = self.path.partition("?")[0]
        if path == "/slow":
            Path("entered").touch()
        while (path == "/slow" and not Path("finish").exists()) or (path == "/health" and Path("stuck").exists()):
            time.sleep(0.02)
        works = path != "/bug" and not Path("maintenance").exists() and can_log_in()
        if path == "/health":  # A check counts only now, when a test can no longer change its result.
            with open("checks", "a") as checks:
                print(os.getpid(), file=checks)
        if not works and Path("abort").exists():
            self.close_connection = True
            return
        body = os.environ.get("LISTEN_FDS" if path == "/activation" else "USERNAME", "") if works else "failed"
        self.send_response(200 if works else 500)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body.encode())

    def log_message(self, *_):
        pass


while Path("migrates").exists() and not can_log_in():
    if not Path("retries").exists():
        sys.exit(3)
    time.sleep(0.2)
http.server.ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()
