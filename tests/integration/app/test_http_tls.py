"""TLS on both sides of notesd: clients that must show a certificate, tickets across a rotation, a database by its name."""

import datetime
import hashlib
import os
import re
import select
import socket
import ssl
import time

import pytest

import provision
from daemons import App
from servers import openssl, wait_until, write_private

CALM = {"default_ttl": "1h", "max_ttl": "24h"}


def context(stand, folder=None, name=None):
    """A client that trusts Vault's root; with a name it shows the certificate of that name."""
    tls = ssl.create_default_context(cadata=stand.pair.root_ca)
    if name:
        tls.load_cert_chain(os.path.join(folder, name + ".pem"))
    return tls


def issue(stand, folder, name, mount=None):
    """A client's certificate from the test's PKI (or another), in folder/name.pem."""
    path = f"{mount or stand.names.pki_mount}/issue/notes"
    data = stand.vault.write(path, {"common_name": "notes.localhost", "ttl": "1h"})["data"]
    write_private(os.path.join(folder, name + ".pem"), data["certificate"] + "\n" + data["private_key"])


def get(app, tls, path="/healthz"):
    """Return: the status of one request over a new TLS connection; 0 where there is none."""
    try:
        with socket.create_connection(("127.0.0.1", app.tls_port), 30) as raw:
            with tls.wrap_socket(raw, server_hostname="localhost") as s:
                s.sendall(f"GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n".encode())
                return int(s.recv(1000).split()[1])
    except (ssl.SSLError, ConnectionError, IndexError):
        return 0


@pytest.mark.quick
def test_clients_show_a_certificate_where_that_is_asked_for(stand, tmp_path):
    """--client-ca-secret: read from Vault's PKI; nobody else gets past the handshake; plain http asks for nothing."""
    stand.provision(**CALM)
    stand.start_agent(secrets=f"""
secret "clients" {{
  path = "{stand.names.pki_mount}/cert/ca"
  allow {{ user = "{stand.ids.app}" }}
}}""")
    app = stand.app = App(stand.scratch, stand.agent, stand.pair.root_ca, name=f"{stand.tag}-notesd")
    app.start(ready=False, words=["--client-ca-secret", "clients"])
    app.process.wait_for("notesd to be ready", lambda: ready(app))
    issue(stand, tmp_path, "friend")
    other = f"{stand.tag}-other"
    provision.mount(stand.vault, other, "pki")
    stand.vault.write(f"{other}/root/generate/internal", {"common_name": "another root", "ttl": "2h"})
    stand.vault.write(f"{other}/roles/notes", {"allow_any_name": True, "max_ttl": "1h"})
    issue(stand, tmp_path, "stranger", other)
    assert get(app, context(stand, tmp_path, "friend")) == 200
    assert get(app, context(stand, tmp_path, "friend"), "/api/v1/notes") == 200
    assert get(app, context(stand)) == 0
    assert get(app, context(stand, tmp_path, "stranger")) == 0
    assert app.ask("GET", "/healthz").status == 200
    # A rotation of the server's own certificate leaves that as it is.
    version = stand.agent.versions()["tls"]
    stand.agent.ask("POST", "/agent/v1/rotate/tls")
    wait_until("the new certificate", lambda: stand.agent.versions()["tls"] != version)
    wait_until("readiness", lambda: ready(app))
    assert get(app, context(stand, tmp_path, "friend")) == 200
    assert get(app, context(stand)) == 0


def ready(app):
    try:
        return app.ask("GET", "/readyz").status == 200
    except OSError:
        return False


def cpu_seconds(pid):
    """User and system time of a process and all its threads."""
    with open(f"/proc/{pid}/stat", encoding="ascii") as f:
        fields = f.read().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def pipeline(s, requests, count):
    """Sends as fast as it is taken and reads beside it, in one thread (a TLS socket bears no two), until all answers are there."""
    left, got, answers, end = memoryview(requests), b"", 0, time.monotonic() + 120
    s.setblocking(False)
    while answers < count:
        assert time.monotonic() < end, f"{answers} of {count}, {len(left)} bytes unsent"
        ready = select.poll()
        ready.register(s, select.POLLIN | (select.POLLOUT if left else 0))
        ready.poll(50)
        try:
            left = left[s.send(left[:1 << 14]):] if left else left
        except (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError):
            pass
        try:
            piece = s.recv(1 << 16)
            assert piece, f"closed after {answers} of {count}"
            got = got[-8:] + piece  # one byte less than what is counted: none is counted twice
            answers += got.count(b"HTTP/1.1 ")
        except (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError):
            pass


@pytest.mark.parametrize("tls", [False, True], ids=["plain", "tls"])
def test_a_long_pipeline_is_answered_and_one_that_is_left_harms_nobody(stand, tls):
    """975 GETs in one go, 150 KB of POSTs; then one that closes: CPU at rest, others answered, SIGTERM ends in time."""
    app = stand.start(CALM)

    def dial():
        raw = socket.create_connection(("127.0.0.1", app.tls_port if tls else app.port), 20)
        return context(stand).wrap_socket(raw, server_hostname="localhost") if tls else raw
    gets = b"GET /api/v1/notes HTTP/1.1\r\nHost: localhost\r\n\r\n" * 975
    body = b'{"text": "one of many"}'
    post = (b"POST /api/v1/notes HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n"
            % len(body)) + body
    with dial() as s:
        pipeline(s, gets, 975)
    with dial() as s:
        pipeline(s, post * (150_000 // len(post)), 150_000 // len(post))
    kept = app.connection(tls=tls)
    for _ in range(3):
        with dial() as s:
            s.sendall(gets[: len(gets) // 3] if not tls else gets)
    for _ in range(20):
        kept.request("GET", "/healthz")
        assert kept.getresponse().read()
    pid = app.process.pid

    def at_rest():
        before = cpu_seconds(pid)
        time.sleep(0.5)
        return cpu_seconds(pid) - before < 0.1
    wait_until("notesd to be at rest", at_rest)
    begin = time.monotonic()
    assert app.stop() == 0
    assert time.monotonic() - begin < 9  # notesd waits 10 s for a connection that stays open.


def serial(s):
    return s.getpeercert()["serialNumber"]


def test_no_resumed_handshake_fails_by_chance(stand):
    """TLS 1.2's encrypted Finished follows the ClientHello, and one in 256 begins like another. TLS 1.3 marks what is encrypted."""
    app = stand.start(CALM)
    for version, times in ((ssl.TLSVersion.TLSv1_2, 2000), (ssl.TLSVersion.TLSv1_3, 20)):
        tls, session = context(stand), None
        tls.maximum_version = version
        for i in range(times):
            with socket.create_connection(("127.0.0.1", app.tls_port), 10) as raw:
                raw.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                with tls.wrap_socket(raw, server_hostname="localhost", session=session) as s:
                    s.sendall(b"GET /healthz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
                    assert s.recv(1000).startswith(b"HTTP/1.1 200"), f"{version.name}, connection {i}"
                    assert s.session_reused == (i > 0)
                    session = session or s.session


def test_a_second_client_hello_that_announces_too_much_is_refused(stand):
    """The first offers TLS 1.3, two groups and ECDSA, but no key: the server asks for another (RFC 8446, 4.1.4)."""
    app = stand.start(CALM)
    extensions = bytes.fromhex("002b 0003 02 0304  000a 0006 0004 0018 0017  000d 0004 0002 0403  0033 0002 0000")
    hello = b"\3\3" + bytes(32) + bytes.fromhex("00 0002 1302 0100") + len(extensions).to_bytes(2, "big") + extensions
    with socket.create_connection(("127.0.0.1", app.tls_port), 10) as raw:
        raw.sendall(bytes([22, 3, 1, 0, len(hello) + 4, 1, 0, 0, len(hello)]) + hello)
        assert hashlib.sha256(b"HelloRetryRequest").digest() in raw.recv(1000)
        raw.sendall(bytes.fromhex("14 0303 0001 01  16 0303 0004 01 01ffb8"))
        wait_until("the refusal", lambda: "connection closed: the handshake failed" in app.process.log_text())


@pytest.mark.fault(56)
def test_a_ticket_of_the_old_certificate_leads_to_a_full_handshake_with_the_new(stand):
    app = stand.start(CALM, grace="2s")
    tls = context(stand)
    tls.maximum_version = ssl.TLSVersion.TLSv1_2  # the session is there when the handshake is done

    def shake(session=None):
        with socket.create_connection(("127.0.0.1", app.tls_port), 30) as raw:
            with tls.wrap_socket(raw, server_hostname="localhost", session=session) as s:
                s.sendall(b"GET /healthz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
                assert s.recv(1000).startswith(b"HTTP/1.1 200")
                return s.session, s.session_reused, serial(s)
    session, _, first = shake()
    assert shake(session)[1], "a ticket is good for a quick handshake"
    stand.agent.ask("POST", "/agent/v1/rotate/tls")
    wait_until("the new certificate", lambda: shake()[2] != first)
    _, reused, shown = shake(session)
    assert not reused
    assert shown != first


@pytest.mark.fault(56)
@pytest.mark.quick
def test_a_kept_connection_goes_on_across_the_swap_and_is_ended_by_word(stand):
    """At the second swap for certain: the last answer says so, and not one request is lost."""
    app = stand.start(CALM, grace="1s", tls_extra="mint_burst = 10")
    kept = app.connection(tls=True)

    def ask():
        kept.request("GET", "/healthz")
        answer = kept.getresponse()
        assert answer.read()
        assert answer.status == 200
        return answer.getheader("Connection")

    def rotate():
        version = stand.agent.versions()["tls"]
        swapped = f'notesd_credential_version{{secret="tls"}} {version}\n'
        # Once: a second one would be a swap of its own.
        wait_until("the budget for another", lambda: stand.agent.ask("POST", "/agent/v1/rotate/tls").status == 202, step=0.3)
        wait_until("another version", lambda: stand.agent.versions()["tls"] != version)
        wait_until("the swap", lambda: swapped not in app.ask("GET", "/metrics").text)
    assert ask() is None
    first = kept.sock.getpeercert()["serialNumber"]
    rotate()
    assert ask() is None
    rotate()
    assert ask() == "close"
    assert ask() is None  # on a new connection
    assert kept.sock.getpeercert()["serialNumber"] != first


def make_certificates(stand, folder):
    """A CA, and for a MariaDB server a certificate of the name it is dialled by, and one of another name."""
    ec = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2"]
    ca, ca_key = (os.path.join(folder, f) for f in ("db-ca.pem", "db-ca.key"))
    openssl("req", "-x509", *ec, "-subj", "/CN=database CA", "-keyout", ca_key, "-out", ca, "-addext",
            "basicConstraints=critical,CA:TRUE")
    for name, host in (("right", "localhost"), ("wrong", "elsewhere.example")):
        key, certificate = (os.path.join(folder, name + end) for end in (".key", ".pem"))
        openssl("req", "-x509", *ec, "-CA", ca, "-CAkey", ca_key, "-subj", f"/CN={host}", "-keyout", key, "-out", certificate,
                "-addext", f"subjectAltName=DNS:{host}", "-addext", "basicConstraints=critical,CA:FALSE")
        stand.ids.give(key, stand.ids.mariadb, 0o600)
        os.chmod(certificate, 0o644)
    with open(ca, encoding="utf-8") as f:
        return f.read()


def serve_as(stand, folder, name):
    """MariaDB again, with that certificate, and for TLS alone."""
    mariadb = stand.mariadb
    mariadb.stop()
    mariadb.options = [f"--ssl-cert={folder}/{name}.pem", f"--ssl-key={folder}/{name}.key", "--require-secure-transport=ON"]
    mariadb.start()


@pytest.mark.ci("a write must succeed within 1 s")
def test_the_database_is_known_by_its_certificate(own_stand):
    """dbinfo.ca_cert: TLS, and only with the server whose certificate has the name that is dialled."""
    stand = own_stand
    folder = stand.scratch.folder("db-tls", stand.ids.mariadb, 0o711)
    ca = make_certificates(stand, folder)
    serve_as(stand, folder, "right")
    stand.provision(**CALM, dbinfo={"host": "localhost", "port": stand.mariadb.port, "database": stand.names.database,
                                    "ca_cert": "\ufeff" + ca.replace("\n", "\r\n")})  # As saved on Windows.
    stand.start_agent()
    app = stand.start_app("--db-wait", "1s")
    app.add("over TLS")
    assert stand.table() == ["over TLS"]
    serve_as(stand, folder, "wrong")
    wait_until("the wrong server to be told", lambda: not ready(app))
    app.stop()  # a write that was begun on a session to the right one would be settled for half a minute
    app.start(ready=False, words=["--db-wait", "1s"])

    def reasons():
        try:
            return " ".join(app.ask("GET", "/readyz").json()["reasons"]).lower()
        except OSError:
            return ""
    # In the words of the client library, which differ: "... of SSL server certificate failed", "Hostname verification failed".
    wait_until("the reason", lambda: re.search("certificate|hostname", reasons()))
    answer = app.ask("POST", "/api/v1/notes", {"text": "to a stranger"})
    assert answer.status == 503
    assert stand.table() == ["over TLS"]
    serve_as(stand, folder, "right")
    wait_until("the right one to be used again", lambda: ready(app))
    app.add("over TLS again")
    assert sorted(stand.table()) == ["over TLS", "over TLS again"]


@pytest.mark.parametrize("words,least", [(["fixed:60ms"], 0.06), (["uniform:40ms-60ms,p=0.5:200ms"], 0.04)],
                         ids=["fixed", "uniform with outliers"])
def test_latency_is_injected_and_said_aloud(stand, words, least):
    stand.provision(**CALM)
    stand.start_agent()
    app = stand.start_app("--db-latency", *words)
    for i in range(5):
        begin = time.monotonic()
        app.add(f"slow {i}")
        assert time.monotonic() - begin >= least
    begin = time.monotonic()
    assert len(app.notes()) == 5
    assert time.monotonic() - begin >= least
    assert app.ask("GET", "/version").json()["db_latency"] == words[0]
    metrics = app.ask("GET", "/metrics").text
    assert "notesd_injected_latency_enabled 1\n" in metrics
    seconds = float(metrics.split("notesd_injected_latency_seconds_total ")[-1].split("\n")[0])
    assert seconds >= 6 * least
    assert "not for production" in app.process.log_text()
    slow = [line for line in metrics.splitlines() if line.startswith('db_request_latency_seconds_bucket{') and 'le="0.025"' in line]
    assert slow and all(line.endswith(" 0") for line in slow), "what was injected is not seen in the sample's histogram"


@pytest.mark.fault(57)
def test_an_agent_that_is_away_is_missed_aloud_and_does_no_harm(stand):
    """Works on; /readyz, metrics and the log say since when, and warn at half of what is left, and at half of the rest."""
    app = stand.start({"default_ttl": "40s", "max_ttl": "24h"}, grace="2s")
    assert stand.agent.stop(9) is not None
    wait_until("its absence to be noticed", lambda: "notesd_agent_connected 0\n" in app.ask("GET", "/metrics").text)
    answer = app.ask("GET", "/readyz")
    assert answer.status == 200
    body = answer.json()
    assert body["agent"] == "not connected"
    assert abs(time.time() - unix_time(body["agent_since"])) < 10
    assert any(reason.startswith(f"agent: not connected since {body['agent_since']}") for reason in body["reasons"])
    wait_until("the warning", lambda: "agent: unreachable for" in app.process.log_text(), step=0.2)
    warning = next(line for line in app.process.log_text().splitlines() if "agent: unreachable for" in line)
    away, left = (int(warning.split(word)[1].split(" s")[0]) for word in ("unreachable for ", ", in "))
    assert abs(away - left) <= 12, warning
    app.add("without an agent")
    stand.agent.launch()
    wait_until("the agent", lambda: "notesd_agent_connected 1\n" in app.ask("GET", "/metrics").text)
    wait_until("the warning to clear", lambda: app.ask("GET", "/readyz").json()["reasons"] == [])


def unix_time(text):
    return datetime.datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp()
