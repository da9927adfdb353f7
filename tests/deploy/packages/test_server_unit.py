"""The unit for a server in docs/RECIPES.md, which uses -overlap, under systemd."""

import concurrent.futures
import contextlib
import http.client
import threading

import pytest

from box import INSTALL, derive_image, wait_until
from myapp import admit_myapp
from recipes import section
from servers import free_port

PROGRAM = "/srv/myapp/app.py"
BROKEN = "raise RuntimeError('a broken deployment')\n"
APPLICATION = """import os, pymysql

def application(environ, start_response):
    with pymysql.connect(user=os.environ["DB_USER"], password=os.environ["DB_PASSWORD"], autocommit=True, **{dbinfo}) as db:
        if environ["REQUEST_METHOD"] == "POST":
            db.cursor().execute("INSERT INTO notes (text) VALUES (%s)", [environ["wsgi.input"].read()])
        else:
            db.cursor().execute("SELECT 1 FROM notes LIMIT 1")
    start_response("200 OK", [])
    return [os.environ["DB_USER"].encode()]
"""


@pytest.fixture
def image(image):
    return derive_image(image, f"apt-get update -qq; {INSTALL} gunicorn python3-pymysql")


class Server:
    def __init__(self, deployment):
        self.deployment, self.box, self.port = deployment, deployment.box, free_port()
        self.source = APPLICATION.format(dbinfo=deployment.dbinfo())

    def request(self, method="GET", body=None):
        """Return the database user that responded, or None."""
        with contextlib.suppress(OSError, http.client.HTTPException):
            with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)) as connection:
                connection.request(method, "/", body)
                response = connection.getresponse()
                return response.read().decode() if response.status == 200 else None
        return None

    @contextlib.contextmanager
    def flawless_traffic(self):
        """Within the block, every POST succeeds and is stored once."""
        users, stop = [], threading.Event()

        def send():
            while not stop.wait(0.05):
                users.append(self.request("POST", str(len(users))))
        with concurrent.futures.ThreadPoolExecutor() as pool:
            sender = pool.submit(send)
            try:
                wait_until("the first request", lambda: users)
                yield
            finally:
                stop.set()
                sender.result()
        assert None not in users
        assert sorted(map(int, self.deployment.stand.table())) == list(range(len(users)))

    def user(self):
        return self.box.sh("runuser -u myapp -- leasekeeper get db username").strip()

    def wait_for_switch(self, old):
        wait_until("the old user to be dropped", lambda: old not in self.deployment.stand.users())
        assert self.request() == self.user() != old


@pytest.fixture
def server(own_box, debs):
    server, box = Server(own_box), own_box.box
    box.install([debs.agent])
    own_box.provision()
    own_box.configure()
    admit_myapp(own_box)
    box.put(PROGRAM, server.source)
    unit, socket_unit = section("A unit for a server")
    assert "-overlap" in unit
    box.put("/etc/systemd/system/myapp.service", unit.replace(":8000", f":{server.port}"))
    box.put("/etc/systemd/system/myapp.socket", socket_unit.replace(":8000", f":{server.port}"))
    box.sh("systemctl enable leasekeeperd myapp")
    box.reboot()
    box.wait_up()
    assert server.request() == server.user()
    return server


def test_rotations_and_a_process_that_cannot_start_fail_no_request(server):
    box, pid = server.box, server.box.pid("myapp")
    with server.flawless_traffic():
        for command in ("leasekeeper rotate db", "systemctl restart leasekeeperd && systemctl reload leasekeeperd"):
            old = server.user()
            box.sh(command)
            server.wait_for_switch(old)

        old = server.user()
        box.put(PROGRAM, BROKEN)
        box.sh("leasekeeper rotate db")
        wait_until("two failed starts", lambda: box.messages("-u myapp").count("the old one keeps serving") >= 2)
        assert server.request() == old and box.sh("leasekeeper health").startswith("degraded")
        box.put(PROGRAM, server.source)
        server.wait_for_switch(old)
    wait_until("the agent to be healthy", lambda: box.sh("leasekeeper health") == "ok\n")
    assert box.pid("myapp") == pid

    box.sh("systemctl stop myapp")
    assert box.show("myapp", "Result", "ActiveState") == {"Result": "success", "ActiveState": "inactive"}
    assert box.try_sh("pgrep -u myapp").stdout == ""


def test_restarts_fail_no_request_and_a_stop_closes_the_port(server):
    box, user = server.box, server.user()
    box.sh("mv /etc/systemd/system/myapp.socket /srv && systemctl stop myapp && systemctl daemon-reload && systemctl start myapp")
    assert server.request() == user
    # A unit that runs without the socket unit takes it over at its next restart.
    box.sh("mv /srv/myapp.socket /etc/systemd/system && systemctl daemon-reload && systemctl restart myapp")
    assert box.show("myapp.socket", "ActiveState") == {"ActiveState": "active"}
    with server.flawless_traffic():
        for _ in range(10):
            pid = box.pid("myapp")
            box.sh("systemctl reset-failed myapp && systemctl restart myapp")  # That resets the limit of five starts in ten seconds.
            assert server.request() == user and box.pid("myapp") != pid

    def send_until_refused():
        while server.request():
            pass

    # The connections that wait during the stop must not start the service again.
    with concurrent.futures.ThreadPoolExecutor() as pool:
        senders = [pool.submit(send_until_refused) for _ in range(4)]
        box.sh("systemctl stop myapp")
        try:
            wait_until("the port to close", lambda: all(sender.done() for sender in senders))
            assert [box.show(unit, "ActiveState") for unit in ("myapp", "myapp.socket")] == [{"ActiveState": "inactive"}] * 2
        finally:
            box.sh("systemctl stop myapp.socket myapp")


def test_the_unit_recovers_from_failed_starts_and_from_a_crash(server):
    box, users = server.box, server.deployment.stand.users()
    box.put(PROGRAM, BROKEN)
    box.sh("systemctl restart --no-block myapp")
    # By default, systemd gives up after five starts in ten seconds.
    wait_until("seven restarts", lambda: box.restarts("myapp") >= 7)
    box.put(PROGRAM, server.source)
    assert wait_until("the server", server.request) == server.user()

    restarts = box.restarts("myapp")
    reaper = box.sh(f"pgrep -x lk-reaper -P {box.pid('myapp')}").strip()
    box.sh(f"kill -KILL $(pgrep -P {reaper})")
    wait_until("a restart", lambda: box.restarts("myapp") > restarts)
    assert wait_until("the server", server.request) == server.user()
    assert server.deployment.stand.users() == users
