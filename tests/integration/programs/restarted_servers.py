"""Runs the servers that `leasekeeper exec` restarts, each with the command and the proxy that docs/RECIPES.md gives it.

The applications in apps/ pass the body of each POST to the SQL function post(). tests/bench/restart_bench.py also uses this file.
"""

import http.client
import itertools
from pathlib import Path

from daemons import ask
from database_clients import Client, is_listening
from jvm import JAVA_OPTIONS
from manual import replace_all
from recipes import section
from servers import free_port

APPS = Path(__file__).with_name("apps")
# A request stays in post() for as long as the table `pause` has a row.
SCHEMA = """
    CREATE TABLE posts (body text);
    CREATE TABLE pause ();
    CREATE FUNCTION post(text) RETURNS text LANGUAGE plpgsql AS $$ BEGIN
        INSERT INTO posts VALUES ($1);
        WHILE EXISTS (SELECT FROM pause) LOOP PERFORM pg_sleep(0.5); END LOOP;
        RETURN session_user;
    END $$"""


class RestartedServer(Client):
    """The program listens on `port`, and its proxy on `proxy_port`. The first block under `heading` is the command."""

    def __init__(self, programs, pool, hcl):
        self.proxy_port, self.numbers, self.confirmed = free_port(), itertools.count(), []
        pool.sql(f"SET ROLE {pool.database}_owner; {SCHEMA}")
        super().__init__(programs, pool, hcl)
        self.start_proxy().wait_for("the proxy to listen", lambda: is_listening(self.proxy_port))

    def replacements(self):
        return super().replacements() | {"8000": self.port}

    def copy(self, name):
        self.write(name, (APPS / name).read_text())

    def command(self):
        return self.adapt(section(self.heading)[0])

    def launch(self):
        return self.start_command(self.heading, self.command(), self.home / "bin", **self.prepare())

    def start_proxy(self):
        (location,) = section("Holding requests with -listen")
        return self.programs.start_nginx(self.home, self.ids.app,
                                         f"server {{ listen 127.0.0.1:{self.proxy_port}; {self.adapt(location)} }}")

    def connect(self, port=None):
        connection = http.client.HTTPConnection("127.0.0.1", port or self.proxy_port, timeout=180)
        connection.connect()
        return connection

    def request(self, connection=None):
        body = str(next(self.numbers))
        response = ask(connection or self.connect(), "POST", "/", body, {"Content-Type": "text/plain", "Connection": "close"})
        if response.status != 200 or not response.text.startswith("v_"):
            raise http.client.HTTPException(f"{response.status} {response.text[:200]}")
        self.confirmed.append(body)
        return response.text

    def stored(self):
        return [body for (body,) in self.pool.sql("SELECT body FROM posts")]


class Gunicorn(RestartedServer):
    heading = program = "gunicorn"

    def prepare(self):
        """Write the application, and return its further environment variables."""
        self.copy("app.py")
        return {}


class Puma(RestartedServer):
    heading, program = "Puma", "puma"

    def prepare(self):
        self.copy("config.ru")
        self.write("config/puma.rb", self.adapt(section(self.heading)[1]))
        return {"RACK_ENV": "production"}


class NodeJs(RestartedServer):
    heading, program = "Node.js under exec", "node"

    def prepare(self):
        self.copy("app.js")
        self.write("server.js", section(self.heading)[1])
        return {"NODE_PATH": str(self.programs.prefix("node_drivers") / "node_modules")}


class SpringBoot(RestartedServer):
    heading, program = "Holding requests in HAProxy", "java"

    def prepare(self):
        (self.home / "app.jar").symlink_to(self.programs.prefix("spring") / "app.jar")
        self.write("application.properties", self.adapt(section(self.heading)[1]))
        return {"JDK_JAVA_OPTIONS": " ".join([*JAVA_OPTIONS, "-XX:-UsePerfData", f"-Djava.io.tmpdir={self.home}"])}

    def start_proxy(self):
        recipe = section(self.heading)[2]
        assert "bind :8080\n" in recipe
        recipe = replace_all(recipe, {":8080": f"127.0.0.1:{self.proxy_port}", "8000": self.port})
        config = self.write("haproxy.cfg", f"global\n    maxconn 2000\n{recipe}")
        return self.programs.start("HAProxy", [self.programs.prefix("haproxy") / "usr/sbin/haproxy", "-f", config], self.ids.app)


WITH_LISTEN = {"gunicorn": Gunicorn, "Puma": Puma, "Node.js under exec": NodeJs}
SERVERS = {**WITH_LISTEN, "Spring Boot under exec": SpringBoot}
