"""Controls src/Commands.java in a JVM of its own. build.sh compiles it."""

import select
import subprocess
from pathlib import Path

BUILD = Path(__file__).resolve().parents[3] / "build/java/tests"
JAVA_OPTIONS = ("-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1")


class JavaError(Exception):
    """A command threw an exception."""


def jdbc_url(pool):
    if pool.is_postgresql:
        return f"jdbc:postgresql://{pool.host}:{pool.port}/{pool.database}?sslmode=disable"
    return f"jdbc:mariadb://{pool.host}:{pool.port}/{pool.database}?allowPublicKeyRetrieval=true"


def libraries():
    return [Path(entry) for entry in (BUILD / "classpath").read_text().split(":")]


def classpath(hikari=None):
    """The test application and its libraries, optionally with another jar of HikariCP."""
    jars = [hikari if hikari and jar.name.startswith("HikariCP-") else jar for jar in libraries()]
    return ":".join(map(str, [BUILD / "classes", *jars]))


class Jvm:
    def __init__(self, log, socket, options=("-XX:TieredStopAtLevel=1",), hikari=None, java=()):
        """java is the command of another JVM, with its options and class path."""
        self.log_path = Path(log)
        java = java or ("java", "-XX:+UseSerialGC", *options, "-cp", classpath(hikari))
        command = ["setpriv", "--pdeathsig", "KILL", "env", f"LEASEKEEPER_SOCKET={socket}", *java, "example.Commands"]
        with self.log_path.open("w") as errors:
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors, text=True)

    def __call__(self, verb, *arguments, name="main"):
        print(verb, name, *arguments, sep="\t", file=self.process.stdin, flush=True)
        readable = select.poll()
        readable.register(self.process.stdout, select.POLLIN)
        assert readable.poll(90_000), f"{verb} timed out"
        status, _, text = self.process.stdout.readline().rstrip("\n").partition(" ")
        if status != "ok":
            raise JavaError(text or self.log())
        return text

    def manage(self, pool, secret="db", socket=None, name="main", **settings):
        settings = {"jdbcUrl": jdbc_url(pool), "maximumPoolSize": 3, **settings}
        self("manage", secret, socket or pool.socket, *(f"{k}={v}" for k, v in settings.items() if v is not None), name=name)

    def start_load(self, sql, threads=6, pause_ms=20, name="main"):
        self("load", threads, pause_ms, sql, name=name)

    def stop_load(self):
        """Return the number of commits and of failed transactions."""
        commits, failures = map(int, self("stop").split())
        return commits, failures

    def log(self):
        return self.log_path.read_text()

    def close(self):
        self.process.kill()
        self.process.communicate()
