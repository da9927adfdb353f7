"""Runs the servers that `leasekeeper exec` restarts, each with the command and any proxy that docs/RECIPES.md gives it.

The applications in apps/ pass the body of each POST to the SQL function post(). tests/bench/restart_bench.py also uses this file.
"""

import collections
import contextlib
import http.client
import itertools
import time
from pathlib import Path

from database_clients import Client, is_listening
from jvm import JAVA_OPTIONS
from manual import code_of
from recipes import section
from servers import free_port
from traffic import Traffic

APPS = Path(__file__).with_name("apps")
ALLOW = code_of("docs/RECIPES.md", 'allow { user = "myapp"')
# A request stays in post() for as long as the table `pause` has a row.
SCHEMA = """
    CREATE TABLE posts (body text);
    CREATE TABLE pause ();
    CREATE FUNCTION post(text) RETURNS text LANGUAGE plpgsql AS $$ BEGIN
        INSERT INTO posts VALUES ($1);
        WHILE EXISTS (SELECT FROM pause) LOOP PERFORM pg_sleep(0.5); END LOOP;
        RETURN session_user;
    END $$"""
# A connection is not used again after this time, so that it cannot meet a server's own idle timeout. gunicorn's is 2 s.
IDLE_SECONDS = 1


class RestartedServer(Client):
    """The first block under `heading` is the command. It listens on `port`, and any proxy in front of it on `client_port`."""

    has_keep_alive = True

    def __init__(self, programs, pool, hcl):
        self.numbers, self.confirmed, self.idle, self.reused = itertools.count(), [], collections.deque(), []
        self.create_tables(pool)
        super().__init__(programs, pool, f"{ALLOW}\n{hcl}")
        self.client_port = self.start_proxy()

    def create_tables(self, pool):
        pool.sql(f"SET ROLE {pool.database}_owner; {SCHEMA}")

    def replacements(self):
        return super().replacements() | {"8000": self.port}

    def copy(self, name):
        self.write(name, (APPS / name).read_text())

    def command(self):
        return section(self.heading)[0]

    def launch(self):
        return self.start_command(self.program, self.adapt(self.command()), self.home / "bin", **self.prepare())

    def start_proxy(self):
        return self.port

    def connect(self, port=None):
        connection = http.client.HTTPConnection("127.0.0.1", port or self.client_port, timeout=180)
        connection.connect()
        return connection

    def post(self, connection, persistence):
        body = str(next(self.numbers))
        connection.request("POST", "/", body.encode(), {"Content-Type": "text/plain", "Connection": persistence})
        response = connection.getresponse()
        text = response.read().decode()
        if response.status != 200 or not text.startswith("v_"):
            raise http.client.HTTPException(f"{response.status} {text[:200]}")
        self.confirmed.append(body)
        return text

    def request(self, connection=None):
        """Send one POST on a connection of its own, and return the database user."""
        with contextlib.closing(connection or self.connect()) as own:
            return self.post(own, "close")

    def request_with_keep_alive(self):
        """Like request(), but on an idle connection if there is one. The POST fails if the server has closed that connection."""
        try:
            connection, since = self.idle.popleft()
        except IndexError:
            connection, since = self.connect(), None
        if since and time.monotonic() - since > IDLE_SECONDS:
            connection.close()
            return self.request_with_keep_alive()
        user = self.post(connection, "keep-alive")
        if since:
            self.reused.append(user)
        if connection.sock:
            self.idle.append((connection, time.monotonic()))
        return user

    def stored(self):
        return [body for (body,) in self.pool.sql("SELECT body FROM posts")]

    def assert_each_is_stored_once(self):
        stored = self.stored()
        print(f"{len(self.confirmed)} were confirmed and {len(stored)} stored; missing: {sorted(set(self.confirmed) - set(stored))}")
        assert sorted(stored) == sorted(self.confirmed)

    @contextlib.contextmanager
    def traffic_without_failure(self):
        """Send POSTs on new and on keep-alive connections. Yield a function that waits until both kinds are answered by a user."""
        def wait_for(user):
            on_new.wait_for(user)
            on_kept.wait_for(user)

        self.request()  # The relay listens before the program does, and this waits for the program.
        with Traffic(self.request) as on_new, Traffic(self.request_with_keep_alive) as on_kept:
            yield wait_for
        on_new.assert_no_failure()
        on_kept.assert_no_failure()
        if self.has_keep_alive:
            assert set(self.reused) == set(on_new.results), "a user got no request on a reused connection"
        self.assert_each_is_stored_once()


class BehindNginx(RestartedServer):
    def start_proxy(self):
        (location,), port = section("Holding requests with -listen"), free_port()
        nginx = self.programs.start_nginx(self.home, self.ids.app, f"server {{ listen 127.0.0.1:{port}; {self.adapt(location)} }}")
        nginx.wait_for("the proxy to listen", lambda: is_listening(port))
        return port


class Gunicorn(RestartedServer):
    heading, program = "gunicorn with -overlap", "gunicorn"

    def prepare(self):
        """Write the application, and return its further environment variables."""
        self.copy("app.py")
        return {}


class Puma(RestartedServer):
    heading, program = "Puma with -overlap", "puma"

    def prepare(self):
        self.copy("config.ru")
        return {"RACK_ENV": "production"}


class NodeJs(RestartedServer):
    heading, program = "Rotating without downtime", "node"
    script_heading = "Node.js with -overlap"

    def prepare(self):
        self.copy("app.js")
        self.write("server.js", section(self.script_heading)[-1])
        return {"NODE_PATH": str(self.programs.prefix("node_drivers") / "node_modules")}

    def start_command(self, name, command, directory, **env):
        return super().start_command(name, command, f"{directory}:{self.programs.node().parent}", **env)


class SpringBoot(RestartedServer):
    heading, program = "Spring Boot with -overlap", "java"

    def prepare(self):
        (self.home / "app.jar").symlink_to(self.programs.prefix("spring") / "app.jar")
        return {"JDK_JAVA_OPTIONS": " ".join([*JAVA_OPTIONS, "-XX:-UsePerfData", f"-Djava.io.tmpdir={self.home}"])}


class SpringBootWithRelay(SpringBoot):
    def command(self):
        return replace_check(super().command(), "")


class GunicornWithStaticRole(Gunicorn):
    def command(self):
        return replace_check(super().command(), code_of("docs/RECIPES.md", "-restart-delay"))


class GunicornWithListen(BehindNginx, Gunicorn):
    heading = "gunicorn"


class PumaWithListen(BehindNginx, Puma):
    heading = "Puma"

    def prepare(self):
        self.write("config/puma.rb", self.adapt(section(self.heading)[1]))
        return super().prepare()


class NodeJsWithListen(BehindNginx, NodeJs):
    heading = script_heading = "Node.js under exec"


def replace_check(command, flags):
    before, after = command.split("-overlap /health")
    return before + flags + after


WITH_OVERLAP = {"gunicorn": Gunicorn, "Puma": Puma, "Node.js under exec": NodeJs, "Spring Boot under exec": SpringBoot}
WITH_LISTEN = {"gunicorn": GunicornWithListen, "Puma": PumaWithListen, "Node.js under exec": NodeJsWithListen}
HOLDING_REQUESTS = {**WITH_LISTEN, "Spring Boot under exec": SpringBootWithRelay}
