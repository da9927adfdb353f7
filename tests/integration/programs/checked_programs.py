"""Runs the programs that docs/RECIPES.md starts after its script check-db. Their applications are in apps/checked."""

import contextlib
import http.client
import json
import ssl
import time
from pathlib import Path

import provision
from database_clients import is_listening
from manual import code_of
from recipes import section
from restarted_servers import ALLOW, APPS, RestartedServer
from servers import Failed, free_port, wait_until
from traffic import Traffic

JOB_INTERVAL_SECONDS = 0.05


def check_script(pool):
    """Return the page's script for this kind of database. Its last word is the name of the database."""
    for_postgresql, for_mysql = section("Checking the database user")
    return (for_postgresql if pool.is_postgresql else for_mysql).replace(" notes\n", f" {pool.database}\n")


def create_notes(pool):
    as_owner = f"SET ROLE {pool.database}_owner;" if pool.is_postgresql else ""
    pool.sql(f"{as_owner} CREATE TABLE notes (id SERIAL PRIMARY KEY, body TEXT, login TEXT)")


class CheckedProgram(RestartedServer):
    """`source` becomes app.py, and `pool_fixture` names the database."""

    heading, pool_fixture = "HTTPS, gRPC, or no health route", "pg_pool"
    has_keep_alive = False

    def command(self):
        option = "" if self.pool.is_postgresql else code_of("docs/RECIPES.md", "-file ")
        return super().command().replace("exec", f"exec {option}", 1)

    def create_tables(self, pool):
        create_notes(pool)

    def other_blocks(self):
        paths = self.pool.write_static_secrets({"dbinfo": {"host": self.pool.host, "port": str(self.pool.port)}})
        return f'secret "dbinfo" {{\n path = "{paths["dbinfo"]}"\n {ALLOW}\n}}\n'

    def python(self):
        return self.programs.prefix("python_programs") / "bin/python"

    def environment(self):
        # The user ID has no account, and PyMySQL asks for its name.
        return {"DB_DRIVER": "psycopg2" if self.pool.is_postgresql else "pymysql", "DB_NAME": self.pool.database,
                "PORT": str(self.port), "LOGNAME": "myapp"}

    def prepare(self):
        for name, source in {"app.py": self.source, "notes.py": "notes.py", "gateway.py": "gateway.py"}.items():
            self.write(name, (APPS / "checked" / source).read_text())
        self.write("bin/check-db", check_script(self.pool)).chmod(0o755)
        # The installed scripts name their interpreter by its path in the checkout, which this user may be unable to reach.
        self.write(f"bin/{self.program}", f'#!/bin/sh\nexec "{self.python()}" -m {self.program} "$@"\n').chmod(0o755)
        return self.environment()

    def start_proxy(self):
        port = free_port()
        gateway = self.programs.start("gateway", [self.python(), self.home / "gateway.py", port], self.ids.app, env=self.environment())
        gateway.wait_for("the gateway to listen", lambda: is_listening(port))
        return port

    def stored(self):
        return [body for (body,) in self.pool.sql("SELECT body FROM notes")]


class Uvicorn(CheckedProgram):
    program, source, pool_fixture = "uvicorn", "fastapi_app.py", "mysql_pool"

    def __init__(self, programs, pool, hcl):
        self.output, self.context = hcl, ssl.create_default_context(cadata=provision.root_certificate(pool.vault))
        super().__init__(programs, pool, "")

    def other_blocks(self):
        vault, names, policy = self.pool.vault, provision.Names(f"{self.pool.mount}-"), f"sys/policies/acl/{self.pool.mount}"
        provision.provision_pki(vault, names, provision.Settings())
        rule = f'path "{names.sign_path}" {{ capabilities = ["update"] }}'
        vault.write(policy, {"policy": vault.read(policy)["data"]["policy"] + rule})
        return super().other_blocks() + f"""
            certificate "tls" {{
              path = "{names.sign_path}"
              common_name = "localhost"
              ip_sans = ["127.0.0.1"]
              mint_burst = 100
              {ALLOW}
              {self.adapt(self.output)}
            }}"""

    def start_proxy(self):
        return self.port

    def connect(self):
        connection = http.client.HTTPSConnection("127.0.0.1", self.port, timeout=180, context=self.context)
        connection.connect()
        return connection

    def current_certificate(self):
        text = Path(self.agent.out, "tls.pem").read_text()
        return ssl.PEM_cert_to_DER_cert(text[text.index(ssl.PEM_HEADER):text.index(ssl.PEM_FOOTER)] + ssl.PEM_FOOTER)

    def served_certificate(self):
        connection = self.connect()
        certificate = connection.sock.getpeercert(binary_form=True)
        self.request(connection)
        return certificate


class Grpc(CheckedProgram):
    program, source = "app", "grpc_app.py"

    def options(self):
        return {code_of("docs/RECIPES.md", "grpc."): 2000}

    def environment(self):
        return super().environment() | {"SERVER_OPTIONS": json.dumps(self.options())}

    def command(self):
        """The page's command, with this server in place of uvicorn, and without a certificate."""
        before, _ = super().command().split("exec uvicorn ")
        return before.replace(" -env TLS_SERIAL=tls.serial_number", "") + "exec app'"


class GrpcWithPermanentConnection(Grpc):
    def options(self):
        return {}


class Celery(CheckedProgram):
    """The worker has no port, so `port` is that of its broker."""

    heading, program, source = "A queue worker", "celery", "celery_app.py"

    def launch(self):
        valkey = self.programs.start("valkey", [self.programs.prefix("valkey") / "bin/valkey-server", "--bind", "127.0.0.1",
                                                "--port", self.port, "--dir", self.home, "--save", ""], self.ids.app)
        valkey.wait_for("the broker to listen", lambda: is_listening(self.port))
        return super().launch()

    def enqueue(self, body):
        with contextlib.closing(self.connect()) as connection:
            connection.request("POST", "/", body.encode())
            response = connection.getresponse()
            text = response.read()
        assert response.status == 200, text
        self.confirmed.append(body)

    @contextlib.contextmanager
    def traffic_without_failure(self):
        """Enqueue jobs, each of which must be done once. Yield a function that waits until a user has done one."""
        def produce():
            self.enqueue(str(next(self.numbers)))
            time.sleep(JOB_INTERVAL_SECONDS)

        def wait_for(user):
            self.process.wait_for(f"a job as {user}", lambda: self.pool.sql(f"SELECT 1 FROM notes WHERE login = '{user}' LIMIT 1"))

        with Traffic(produce, threads=1) as traffic:
            yield wait_for
        traffic.assert_no_failure()
        with contextlib.suppress(Failed):  # The assertion names the missing jobs.
            wait_until("the remaining jobs", lambda: set(self.stored()) >= set(self.confirmed))
        self.assert_each_is_stored_once()


CHECKED = {"uvicorn with HTTPS": Uvicorn, "gRPC": Grpc, "Celery": Celery}
