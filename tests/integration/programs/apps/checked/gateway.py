"""Usage: gateway.py PORT. Passes the body of each POST to the client in app.py, whose libraries the tests cannot import."""

import http.server
import sys

from app import client

call = client()


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        try:
            status, text = 200, call(self.rfile.read(int(self.headers["Content-Length"])).decode())
        except Exception as error:  # noqa: BLE001 (the test reports it)
            status, text = 502, repr(error)
        self.send_response_only(status)
        self.end_headers()
        self.wfile.write(text.encode())


http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler).serve_forever()
