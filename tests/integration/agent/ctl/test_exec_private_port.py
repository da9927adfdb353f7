"""The private port of a program that listens on every address under leasekeeper exec -relay."""
# ruff: noqa: F811

from pathlib import Path

import pytest

from test_exec_relay import OVERLAP, service  # noqa: F401

NOTE = "is open to the network"
# It responds with its process ID, and the interface to which its socket is bound.
SERVER = """import http.server, os, socket, sys
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        if self.path == "/health":
            print(os.getpid(), file=open("checks", "a"), flush=True)
        self.send_response(200)
        self.end_headers()
        device = self.server.socket.getsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, 16).rstrip(b"\\0")
        self.wfile.write(b"%d %s" % (os.getpid(), device))
print(os.getpid(), file=open("starts", "a"), flush=True)
http.server.HTTPServer((sys.argv[1], int(os.environ["PORT"])), Handler).serve_forever()
"""
# A filter that allows every system call.
FILTER = """import ctypes, os, struct, sys
PR_SET_SECCOMP, SECCOMP_MODE_FILTER, PR_SET_NO_NEW_PRIVS, BPF_RET, SECCOMP_RET_ALLOW = 22, 2, 38, 6, 0x7fff0000
prctl, rule = ctypes.CDLL(None).prctl, ctypes.create_string_buffer(struct.pack("HBBI", BPF_RET, 0, 0, SECCOMP_RET_ALLOW))
assert prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0
assert prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, struct.pack("HP", 1, ctypes.addressof(rule)), 0, 0) == 0
os.execv(sys.argv[1], sys.argv[1:])
"""


def start(service, address, **keywords):
    """Return the process ID and the interface of a server below a shell."""
    (service.dir / "server.py").write_text(SERVER)
    program = ("sh", "-c", f"/usr/bin/python3 server.py {address}; exit")
    return service.start_agent().start(*OVERLAP, program=program, **keywords).split(" ")


@pytest.mark.skipif("Seccomp:\t0" not in Path("/proc/self/status").read_text(), reason="the tests run under a system call filter")
def test_wildcard_socket_of_each_process_is_bound_to_loopback(service):
    first, device = start(service, "0.0.0.0")
    assert device == "lo"
    service.rotate()
    assert service.wait_for_switch(f"{first} lo") == f"{service.starts()[1]} lo"
    assert NOTE not in service.process.log_text()


def test_loopback_socket_is_left_alone(service):
    assert start(service, "127.0.0.1", prefix=("/usr/bin/python3", "-c", FILTER))[1] == ""
    assert NOTE not in service.process.log_text()


def test_public_relay_leaves_a_wildcard_socket_alone(service):
    assert start(service, "0.0.0.0", host="0.0.0.0")[1] == ""
    assert NOTE not in service.process.log_text()


def test_open_port_is_reported_once_under_a_system_call_filter(service):
    assert start(service, "0.0.0.0", prefix=("/usr/bin/python3", "-c", FILTER))[1] == ""
    service.process.wait_for("a further check", lambda: service.checks(0) >= 3)
    assert service.process.log_text().count(NOTE) == 1


def test_health_reports_an_open_port_until_a_process_has_none(service):
    def is_reported():
        return NOTE in service.stand.agent.ask("GET", "health").text

    (service.dir / "address").write_text("0.0.0.0")
    start(service, "$(cat address)", prefix=("/usr/bin/python3", "-c", FILTER))
    service.process.wait_for("health to report the port", is_reported)
    service.wait_for_state("degraded")
    service.stand.agent.stop()
    service.stand.agent.start()
    service.process.wait_for("the report to be repeated", is_reported)
    (service.dir / "address").write_text("127.0.0.1")
    service.rotate()
    service.process.wait_for("the report to end", lambda: not is_reported())
    assert len(service.starts()) == 2 and service.process.running()
