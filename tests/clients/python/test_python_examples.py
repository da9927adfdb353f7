"""The Python library's examples, under gunicorn and uvicorn, and a program under gevent."""

import concurrent.futures
import contextlib
import http.client
import os
import signal
import ssl
import subprocess
import threading

import pytest

from python_support import LIBRARY, PINNED, certificate_block, environment, start_rotation, status, wait_until
import daemons
import servers

FORM = {"Content-Type": "application/x-www-form-urlencoded"}


@contextlib.contextmanager
def serving(pool, arguments, env, request):
    command = ["setpriv", "--pdeathsig", "TERM", PINNED, *arguments]
    process = servers.Process("the example", command, str(pool.agent.dir / "example.log"), {**env, "HOME": str(pool.agent.dir)})

    def responds():
        with contextlib.suppress(ConnectionError):
            return request("GET")

    try:
        process.wait_for("the example to respond", responds, 60)
        yield process
    finally:
        process.stop()
    assert "Traceback" not in process.log_text(), process.log_text()


@contextlib.contextmanager
def repeating(action):
    """Call action in three threads while the block runs, and raise what it raised."""
    def repeat():
        while not done.wait(0.01):
            action()

    done = threading.Event()
    with concurrent.futures.ThreadPoolExecutor() as executor:
        futures = [executor.submit(repeat) for _ in range(3)]
        try:
            yield
        finally:
            done.set()
    for future in futures:
        future.result()


def test_examples_have_at_most_60_lines():
    assert [len(path.read_text().splitlines()) <= 60 for path in (LIBRARY / "examples").glob("*.py")] == [True, True]


@pytest.mark.parametrize("flags", [[], ["--preload"]], ids=["plain", "preload"])
def test_flask_workers_are_consumers_of_their_own_and_reuse_their_ids(mysql_pool, flags):
    def request(method, body=None):
        return daemons.ask(http.client.HTTPConnection("127.0.0.1", port, timeout=30), method, "/", body, FORM)

    def post():
        assert request("POST", "text=%3Cb%3E").status == 303

    def rotate_with_stopped_workers():
        """Return the consumers that keep the old user, which are those of the stopped workers."""
        def held_by_two():
            names = status(pool)["held_by"]
            print("held by", names)  # shown if the test fails
            return len(names) == 2 and set(names)

        wait_until("each worker to open a connection", lambda: len(pool.sql(sessions)) == 2)
        (old,) = pool.users()
        stopped = workers()
        try:
            for worker in stopped:
                os.kill(worker, signal.SIGSTOP)
            wait_until("the workers to stop", lambda: workers("--runstates=T") == stopped)
            pool.request_rotation()
            names = wait_until("two consumers to keep the old user", held_by_two, step=0.1)
        finally:
            for worker in stopped:
                os.kill(worker, signal.SIGCONT)
        wait_until("the old user to be dropped", lambda: old not in pool.users())
        return names

    def workers(*options):
        run = subprocess.run(["pgrep", "-P", str(server.pid), *options], capture_output=True, check=False)
        return set(map(int, run.stdout.split()))

    pool, port = mysql_pool.start_agent(), servers.free_port()
    pool.sql(daemons.schema())
    sessions = f"SELECT ID FROM information_schema.PROCESSLIST WHERE USER LIKE 'v\\_{pool.database}\\_%'"
    # Consumer IDs start with the program's name, and a concurrent test run must not take the IDs that our workers release.
    gunicorn = pool.agent.dir / f"gunicorn{port}"
    gunicorn.symlink_to(os.path.join(os.path.dirname(PINNED), "gunicorn"))
    arguments = [str(gunicorn), f"--bind=127.0.0.1:{port}", "--workers=2", "--no-control-socket", *flags, "flask_notes:app"]
    with serving(pool, arguments, environment(pool, "pymysql"), request) as server, repeating(post):
        consumers = rotate_with_stopped_workers()
        old = workers()
        for worker in old:
            os.kill(worker, signal.SIGTERM)  # The worker finishes its request, and the master starts another.
        wait_until("new workers", lambda: len(workers() - old) == 2)
        assert rotate_with_stopped_workers() == consumers
        (user,) = pool.users()
        page = request("GET").text
        assert "<li>&lt;b&gt;</li>" in page and user in page
        assert request("POST", "text=").status == 400


@pytest.mark.parametrize("connect_early", ["", "yes"], ids=["plain", "master_connects"])
def test_gevent_worker_of_a_preloading_master_rotates(pg_pool, connect_early):
    def request(method):
        return daemons.ask(http.client.HTTPConnection("127.0.0.1", port, timeout=60), method, "/")

    pool, port = pg_pool.start_agent(), servers.free_port()
    arguments = ["-m", "gunicorn", f"--bind=127.0.0.1:{port}", "--worker-class=gevent", "--preload", "--timeout=120",
                 "--no-control-socket", "gevent_app:app"]
    with serving(pool, arguments, {**environment(pool, "psycopg"), "CONNECT_EARLY": connect_early}, request):
        new = start_rotation(pool)
        wait_until("the worker to switch", lambda: request("GET").text == new, 60)
        if not connect_early:  # Otherwise the master has a connection, and never runs the greenlet that would close it.
            wait_until("the old user to be dropped", lambda: pool.users() == {new}, 60)


@pytest.mark.parametrize("kind", ["sqlalchemy", "psycopg_pool", "django", "django_pool"])
def test_workers_of_a_preloading_master_rotate(pg_pool, kind):
    """The grace period is ten minutes, so an old user is dropped only if the master and both workers acknowledge."""
    def request(method="GET"):
        response = daemons.ask(http.client.HTTPConnection("127.0.0.1", port, timeout=60), method, "/")
        assert response.status == 200, response.text
        pid, user = response.text.split()
        users[pid] = user
        return response

    def wait_for_both_workers():
        (user,) = pool.users()
        wait_until(f"both workers to use {user}", lambda: list(users.values()) == [user, user])

    pool, port, users = pg_pool.start_agent(), servers.free_port(), {}
    arguments = ["-m", "gunicorn", f"--bind=127.0.0.1:{port}", "--workers=2", "--preload", "--timeout=120", "--no-control-socket",
                 "preloaded_app:app"]
    env = {**environment(pool, "psycopg"), "KIND": kind, "POOL": "1" if kind == "django_pool" else ""}
    with serving(pool, arguments, env, request), repeating(request):
        wait_for_both_workers()
        pool.rotate()
        wait_for_both_workers()
        pool.restart_agent()
        pool.rotate()
        wait_for_both_workers()


def test_fastapi_rotates_its_database_user_and_certificate(pg_pool):
    def connect():
        return http.client.HTTPSConnection("127.0.0.1", port, timeout=30, context=context)

    def request(method, body=None):
        return daemons.ask(connect(), method, "/notes", body)

    def post():
        assert request("POST", {"text": "a note"}).status == 201

    def certificate():
        with contextlib.closing(connect()) as connection:
            connection.connect()
            return connection.sock.getpeercert()["serialNumber"]

    pool, port = pg_pool, servers.free_port()
    block, ca = certificate_block(pool)
    context = ssl.create_default_context(cadata=ca)
    pool.start_agent(more=block)
    pool.sql(f"SET ROLE {pool.database}_owner; CREATE TABLE notes (id bigserial PRIMARY KEY, text text NOT NULL)")
    with serving(pool, [str(LIBRARY / "examples/fastapi_notes.py")], {**environment(pool, "asyncpg"), "PORT": str(port)}, request):
        with repeating(post):
            for _ in range(2):
                old = certificate()
                pool.agent.ask("POST", "rotate/tls")
                pool.rotate()
                wait_until("a new certificate", lambda old=old: certificate() != old)
        note = request("POST", {"text": "last"}).json()
        assert request("GET").json()[0] == note
        assert [request("POST", {"text": text}).status for text in ("", "a\0")] == [422, 422]
