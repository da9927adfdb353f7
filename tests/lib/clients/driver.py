"""What a library registers with the conformance suite, and the protocol of its driver program.

Each file drivers_LANGUAGE.py in this directory has a list DRIVERS, and a function build() that compiles or installs them.
It may also have a subclass Scenario.

A driver reads one command a line from stdin, with tabs between the fields. It replies on stdout with `ok`, `ok VALUE...` or
`error TEXT`, logs to stderr at debug level, never retries a statement, and exits with 0 at the end of its input.

    open POOL KEY=VALUE...         Create a managed pool. The keys are server, host, port, database, db_socket, socket, secret,
                                   consumer and size, and at times lockout_limit, or url_user and url_password, which go into the URL.
                                   With reuse=no, a pool that can do so logs in for each transaction.
                                   With raw=yes, a Python driver runs statements on a plain cursor of the database driver.
                                   With requests=no, a driver of a web framework runs statements outside requests and transactions.
                                   With hosts=N, a driver that takes several hosts gets the same one N times.
    query POOL SQL                 Run a statement, commit, and reply with the first column of the first row.
    begin POOL TX                  Take a connection and open a transaction, in a thread or event loop of its own.
    run POOL TX SQL                Like query, in that transaction.
    commit POOL TX                 Commit, and return the connection to the pool.
    load POOL WORKERS PAUSE_MS SQL Start workers that run the statement in one transaction after another.
    stop POOL                      Stop them, and reply with the number of commits, the number of failures and the first error.
    get POOL                       Read the secret through the pool's client, and reply with the user name.
    close POOL                     Stop the workers, roll back, and close the pool and its client.
"""

import dataclasses
import os
import select
import subprocess
from pathlib import Path

TOP = Path(__file__).resolve().parents[3]
REPLY_SECONDS = 150


def only(condition):
    """Limit a test to the drivers and servers for which condition(driver, server) is true."""
    def limit(test):
        test.applies_to = condition
        return test
    return limit


@dataclasses.dataclass(frozen=True)
class Driver:
    name: str
    command: list[str]
    servers: tuple[str, ...]  # "postgresql" and "mysql"
    env: dict[str, str] = dataclasses.field(default_factory=dict)
    ci: tuple[str, ...] = ()  # the servers on which it runs with --ci
    is_library: bool = True  # False: an application, which has no URL and does not let its caller hold a transaction open.
    has_get: bool = False
    overrides_url: bool = False  # It ignores credentials in the URL with a warning, instead of failing.
    closes_idle: bool = True  # False: an idle connection closes only when its thread next uses it.
    parallel_logins: bool = True  # False: the pool opens one connection at a time, even without the library.
    only_in: str = ""  # The only test module that runs this driver. By default, all do.


class DriverError(Exception):
    """The driver replied with `error`."""


class Program:
    """A running driver. Calling it sends a command and returns the reply's values."""

    def __init__(self, driver: Driver, log: Path) -> None:
        self.driver, self.log = driver, log
        with log.open("w") as errors:
            self.process = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *driver.command], stdin=subprocess.PIPE,
                                            stdout=subprocess.PIPE, stderr=errors, text=True, cwd="/",
                                            env={**os.environ, **driver.env})

    def __call__(self, *fields: object) -> list[str]:
        assert self.process.stdin and self.process.stdout
        print(*fields, sep="\t", file=self.process.stdin, flush=True)
        readable = select.poll()
        readable.register(self.process.stdout, select.POLLIN)
        if not readable.poll(REPLY_SECONDS * 1000):
            self.process.kill()  # A late reply would be taken for that of the next command.
            self.process.wait()
            raise TimeoutError(f"{self.driver.name} did not reply to {fields[0]} within {REPLY_SECONDS} s")
        status, *values = self.process.stdout.readline().rstrip("\n").split("\t")
        if status == "error":
            raise DriverError(" ".join(values))
        assert status == "ok", f"{self.driver.name} replied to {fields[0]} with {status!r}"
        return values

    def stop(self) -> int:
        try:
            self.process.communicate(timeout=REPLY_SECONDS)
        finally:
            self.process.kill()
        return self.process.wait()
