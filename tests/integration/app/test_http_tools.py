"""notesd looked at by the tools that others judge such services with: schemathesis, slowhttptest."""

import csv
import os
import signal
import subprocess
import time

import pytest

from servers import wait_until
from stand import TOP

CALM = {"default_ttl": "1h", "max_ttl": "24h"}
SCHEMATHESIS = os.path.join(TOP, "build", "http-tools", "bin", "schemathesis")

CONFIG = os.path.join(TOP, "tests", "integration", "app", "schemathesis.toml")


@pytest.mark.parametrize("scheme", ["http", "https"])
@pytest.mark.timeout(1200)  # Beside the other suites, it can take ten minutes on slow cores.
def test_schemathesis_finds_nothing(stand, tmp_path, scheme):
    """Each operation of /openapi.json, with good and with bad data: what is answered is what is described."""
    app = stand.start(CALM)
    port = app.tls_port if scheme == "https" else app.port
    (tmp_path / "root-ca.pem").write_text(stand.pair.root_ca, encoding="ascii")
    words = [SCHEMATHESIS, "--config-file", CONFIG, "--no-color", "run",
             f"{scheme}://127.0.0.1:{port}/openapi.json", "--tls-verify", str(tmp_path / "root-ca.pem"),
             "--checks", "all", "--seed", "1",
             "--max-examples", "30", "--continue-on-failure", "--no-shrink", "--request-timeout", "10"]
    run = subprocess.run(words, capture_output=True, text=True, check=False, cwd=tmp_path,
                         env={"PATH": "/usr/bin:/bin", "HOME": str(tmp_path), "LANG": "C.UTF-8"})
    assert run.returncode == 0, run.stdout[-8000:] + run.stderr[-2000:]
    print(run.stdout[-1500:])
    assert app.is_ready()


SLOW = {"headers": ["-H", "-i", "2", "-t", "GET"], "body": ["-B", "-i", "2", "-s", "8192", "-t", "POST"],
        "read": ["-X", "-w", "1", "-y", "2", "-z", "1", "-t", "GET"], "ranges": ["-R", "-t", "HEAD"]}
SECONDS, PATIENCE = 8, 40  # an attack lasts longer where the attackers are slow to connect


class Attack:
    """One slowhttptest with 250 connections, and what it saw."""

    def __init__(self, app, name, scheme, folder):
        name, kind = f"{name}-{scheme}", name
        self.csv = os.path.join(folder, name + ".csv")
        port = app.tls_port if scheme == "https" else app.port
        # A handshake can cost notesd and the tool 25 ms of CPU together. At the plain rate, they would need several cores, and the
        # honest client would wait behind handshakes instead of stuck connections.
        rate = "15" if scheme == "https" else "75"
        words = ["slowhttptest", *SLOW[kind], "-c", "250", "-r", rate, "-l", str(PATIENCE), "-g",
                 "-o", os.path.join(folder, name), "-u", f"{scheme}://127.0.0.1:{port}/api/v1/notes"]
        # The kernel shares the CPU by sessions: in ours, all attackers and all of pytest would have one share together.
        self._tool = subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, cwd=folder,
                                      start_new_session=True)

    def rows(self):
        self._tool.send_signal(signal.SIGINT)
        said = self._tool.communicate(timeout=40)[0]
        assert os.path.exists(self.csv), said[-2000:]
        with open(self.csv, encoding="utf-8") as f:
            return list(csv.DictReader(f))


# Over TLS the tool sets up a context for each connection and takes two cores by that. In CI, TLS is attacked by
# test_honest_clients_keep_their_pace_beside_half_requests.
@pytest.mark.parametrize("scheme", [pytest.param("http", marks=pytest.mark.fault(53)),
                                    pytest.param("https", marks=pytest.mark.slow(alone=True))])
def test_slowhttptest_does_not_get_through(stand, tmp_path, scheme):
    """While hundreds of stuck connections of each sort come, an honest client is served at the same port each time, and quickly.

    The tool's own probe is no witness: it waits in one loop with the attack's handshakes, which take it seconds on a busy machine.
    """
    app = stand.start(CALM)
    attacks = {name: Attack(app, name, scheme, tmp_path) for name in SLOW}
    slowest, served, most, began = 0.0, 0, 0, time.monotonic()
    while time.monotonic() < began + (SECONDS if most > 300 and served > 50 else PATIENCE):
        begin = time.monotonic()
        method, body = ("GET", None) if served % 2 else ("POST", {"text": "honest"})
        answer = app.ask(method, "/api/v1/notes", body, tls=scheme == "https")
        assert answer.status in (200, 201), answer.text
        slowest = max(slowest, time.monotonic() - begin)
        served += 1
        if served % 5 == 0:
            most = max(most, connections(app))
        time.sleep(0.02)
    for name, attack in attacks.items():
        rows = attack.rows()
        assert any(int(row["Connected"]) + int(row["Closed"]) > 0 for row in rows), (name, rows)
    assert most > 300, f"only {most} connections were stuck at once"
    assert served > 50
    # Stuck connections are closed after 10 s. A lower limit would measure how fast this machine does the tool's handshakes.
    assert slowest < 8, f"an honest client waited {slowest:.1f} s"
    wait_until("the stuck ones to be gone", lambda: connections(app) < 20)


def connections(app):
    return int(float(app.ask("GET", "/metrics").text.split("\nnotesd_http_connections ")[1].split("\n")[0]))
