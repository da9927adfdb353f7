"""What the tests and the benchmark of the Python library share."""

import json
import select
import subprocess
import textwrap

from agent_support import TOP
import servers

LIBRARY = TOP / "common" / "client" / "python"
PROGRAMS = TOP / "tests" / "clients" / "python"
PINNED = str(TOP / "build" / "python" / "bin" / "python")  # has tests/requirements-python.txt
DEBIAN = "/usr/bin/python3"  # has Debian's SQLAlchemy (1.4 in Debian 12), PyMySQL and mysqlclient


def wait_until(what, condition, seconds=60, step=0.05):
    return servers.wait_until(what, condition, seconds, step)


def url(pool, driver):
    if pool.is_postgresql:
        return f"postgresql+{driver}://{pool.host}:{pool.port}/{pool.database}"
    if driver == "mariadbconnector":  # SQLAlchemy 1.4 ignores unix_socket for this driver.
        return f"mysql+{driver}://{pool.host}:{pool.port}/{pool.database}"
    # Over TCP, MySQL's login needs TLS or a cryptography package. PyMySQL would load the system's CAs for every connection.
    query = "&ssl_disabled=true" if driver == "pymysql" else ""
    return f"mysql+{driver}://localhost/{pool.database}?unix_socket={pool.server.socket}{query}"


def environment(pool, driver):
    return {"PATH": "/usr/bin:/bin", "PYTHONPATH": f"{LIBRARY}:{LIBRARY}/examples:{PROGRAMS}:{PROGRAMS}/django_project",
            "PYTHONDONTWRITEBYTECODE": "1", "DJANGO_SETTINGS_MODULE": "settings",
            "LEASEKEEPER_SOCKET": pool.socket, "DATABASE_URL": url(pool, driver)}


def certificate_block(pool):
    """Let the pool's agent issue certificates. Return the block of the certificate "tls", and the CA certificate."""
    mount = f"{pool.mount}-pki"
    pool.vault.write(f"sys/mounts/{mount}", {"type": "pki"})
    root = pool.vault.write(f"{mount}/root/generate/internal", {"common_name": "Test CA", "key_type": "ec", "ttl": "48h"})
    pool.vault.write(f"{mount}/roles/app", {"allow_localhost": True, "key_type": "ec"})
    allow(pool, f"{mount}/sign/app", "update")
    return f"""
        certificate "tls" {{
          path = "{mount}/sign/app"
          common_name = "localhost"
          ip_sans = ["127.0.0.1"]
          ttl = "1h"
          mint_burst = 10
          allow {{ user = "@UID" }}
        }}""", root["data"]["certificate"]


def allow(pool, path, capability):
    """Add a path to the agent's policy."""
    policy = f"sys/policies/acl/{pool.mount}"
    rules = pool.vault.read(policy)["data"]["policy"] + f'path "{path}" {{ capabilities = ["{capability}"] }}\n'
    pool.vault.call("PUT", policy, {"policy": rules})


def status(pool, name="db"):
    return next(secret for secret in pool.agent.ask("GET", "status").json()["secrets"] if secret["name"] == name)


def start_rotation(pool):
    """Rotate, and return the new user once the agent has published it."""
    users, version = pool.users(), status(pool)["version"]
    pool.request_rotation()
    wait_until("a new version", lambda: status(pool)["version"] != version)
    (new,) = pool.users() - users
    return new


def wait_for_users(pool, *users):
    wait_until(f"only {users} to exist", lambda: pool.users() == set(users))


def wait_until_kept(pool):
    wait_until("a request to keep a version", lambda: any(each["holder"].startswith("keep:") for each in status(pool)["holders"]))


class ProgramError(Exception):
    """The code that a Program executed raised an exception."""


class Program:
    """Runs tests/clients/python/program.py. Calling it executes code there, and returns the last expression's value."""

    def __init__(self, pool, driver, python=PINNED):
        self.log = pool.agent.dir / "program.log"
        with self.log.open("a") as log:
            self.process = subprocess.Popen([python, str(PROGRAMS / "program.py"), url(pool, driver), pool.insert],
                                            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True, cwd="/",
                                            env=environment(pool, driver))

    def __call__(self, code):
        self.send(code)
        return self.receive()

    def send(self, code):
        print(json.dumps(textwrap.dedent(code)), file=self.process.stdin, flush=True)

    def receive(self):
        readable = select.poll()
        readable.register(self.process.stdout, select.POLLIN)
        assert readable.poll(120_000), "the program did not reply within 120 s"
        reply = json.loads(self.process.stdout.readline())
        if "error" in reply:
            raise ProgramError(reply["error"])
        return reply["value"]

    def stop(self):
        """Let the interpreter exit with everything still open, and return its exit code."""
        try:
            self.process.communicate(timeout=60)
        finally:
            self.process.kill()
        return self.process.wait()
