"""One test's database, agent and pools, and what a test can do to them and observe."""

import contextlib
import itertools
import os
import re
import secrets
import select
import socket
import socketserver
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, TypeVar

from driver import DriverError, Program
from pool_fixture import PoolFixture
import servers

T = TypeVar("T")

# All passwords consist of these letters, so that any of them can be recognised in a log.
LETTERS = "QXZqxz"
PASSWORD = re.compile(f"[{LETTERS}]{{24}}")
UNLISTED = "unlisted"  # pg_hba.conf refuses the members of this role.

_numbers = itertools.count(1)


def new_password() -> str:
    return "".join(secrets.choice(LETTERS) for _ in range(24))


def prepare_vault(bao: Any) -> None:
    bao.vault().write("sys/policies/password/pools", {"policy": f'length = 24\nrule "charset" {{ charset = "{LETTERS}" }}'})


def prepare_postgresql(server: Any) -> None:
    rules = Path(server.folder, "data/pg_hba.conf")
    rules.write_text(f"host all +{UNLISTED} 127.0.0.1/32 reject\n{rules.read_text()}")
    server.sql(f"CREATE ROLE {UNLISTED}; SELECT pg_reload_conf()")


def wait_until(what: str, condition: Callable[[], T]) -> T:
    value: T = servers.wait_until(what, condition, 120, 0.1)
    return value


class Pool:
    """A pool in the driver's process."""

    def __init__(self, scenario: "Scenario") -> None:
        self.scenario, self.name = scenario, f"pool{os.getpid()}-{next(_numbers)}"  # also its consumer ID
        self.history: list[str] = []  # The result or the error of each call of user().

    def __call__(self, verb: str, *fields: object) -> str:
        try:
            return "\t".join(self.scenario.program(verb, self.name, *fields))
        except DriverError as error:
            assert not PASSWORD.search(str(error))
            raise

    def user(self) -> str:
        try:
            self.history.append(self("query", self.scenario.select_user))
        except DriverError as error:
            self.history.append(f"error: {error}")
            raise
        return self.history[-1]

    def begin(self, transaction: str) -> str:
        """Open a transaction that has written a row, and return its user."""
        self("begin", transaction)
        self("run", transaction, self.scenario.insert)
        return self("run", transaction, self.scenario.select_user)

    def fill(self, connections: int) -> set[str]:
        """Use that many connections at once, and return their users."""
        if not self.scenario.program.driver.is_library:
            return {self.user() for _ in range(connections)}
        names = [f"fill{next(_numbers)}" for _ in range(connections)]
        users = {self.begin(name) for name in names}
        for name in names:
            self("commit", name)
        return users

    def start_load(self, workers: int = 3, pause_ms: int = 50) -> None:
        self("load", workers, pause_ms, self.scenario.insert)

    def stop_load_without_failure(self) -> int:
        """Return the number of commits."""
        commits, failures, *error = self("stop").split("\t")
        assert int(failures) == 0, f"{failures} transactions failed; the first with: {error}"
        return int(commits)


class Scenario(PoolFixture):
    table = "ledger"  # The pool's user needs a grant on this table.

    def __init__(self, scratch: Any, bao: Any, server: Any, program: Program) -> None:
        super().__init__(scratch, bao, server, password_policy="pools")
        self.program = program
        self.pools: list[Pool] = []
        self.select_user = f"SELECT {self.login}"
        self._server_log = Path(server.log if self.is_postgresql else server.general_log)
        self._log_starts = {log: log.stat().st_size for log in (program.log, self._server_log)}

    def open(self, **settings: object) -> Pool:
        pool = Pool(self)
        settings = {"server": "postgresql" if self.is_postgresql else "mysql", "host": self.host, "port": self.port,
                    "database": self.database, "db_socket": "" if self.is_postgresql else self.server.socket,
                    "socket": self.socket, "secret": "db", "consumer": pool.name, "size": 3, **settings}
        pool("open", *(f"{key}={value}" for key, value in settings.items() if value))
        self.pools.append(pool)
        return pool

    def close_pools(self) -> None:
        while self.pools:
            self.pools.pop()("close")

    def _read_log(self, path: Path) -> str:
        with path.open("rb") as log:
            log.seek(self._log_starts[path])
            return log.read().decode(errors="replace")

    def driver_log(self) -> str:
        return self._read_log(self.program.log)

    # The agent

    def status(self, secret: str = "db") -> Any:
        return next(entry for entry in self.agent.ask("GET", "status").json()["secrets"] if entry["name"] == secret)

    def holders(self, version: int) -> list[str]:
        return [entry["holder"] for entry in self.status()["holders"] if entry["version"] == version]

    def requests(self, endpoint: str) -> int:
        """Return how many requests of that kind the agent has accepted since it started."""
        pattern = rf'^leasekeeper_socket_requests_total\{{endpoint="{endpoint}",code="2\d\d"\}} (\d+)'
        return sum(map(int, re.findall(pattern, self.agent.ask("GET", "metrics").text, re.M)))

    def was_denied(self) -> bool:
        return "reason=denied" in self.agent.log().replace('"', "")

    def publish(self, secret: str = "db") -> int:
        """Have the agent publish another version, and return the number of the previous one."""
        version: int = self.status(secret)["version"]
        assert self.agent.ask("POST", f"rotate/{secret}").status in (202, 429)
        wait_until("a new version", lambda: self.status(secret)["version"] != version)
        return version

    def wait_until_kept(self, version: int) -> None:
        wait_until(f"a request to keep version {version}", lambda: any(name.startswith("keep:") for name in self.holders(version)))

    def wait_for_release(self, what: str, is_released: Callable[[], bool]) -> None:
        """Wait for something that needs the old connections closed. Traffic is added only for a driver that depends on it."""
        def check() -> bool:
            for pool in [] if self.program.driver.closes_idle else self.pools:
                with contextlib.suppress(DriverError):
                    pool.user()
            return is_released()

        wait_until(what, check)

    def wait_until_retired(self) -> None:
        """Wait until all replaced leases are revoked. The grace period is too long for that, so the pools must acknowledge."""
        self.wait_for_release("the replaced leases to be revoked", lambda: self.status()["state"] == "valid")

    # Vault and the database

    def change_role(self, **settings: object) -> dict[str, Any]:
        """Change the Vault role, and return its previous settings."""
        path = f"{self.mount}/roles/app"
        role = {key: value for key, value in self.vault.read(path)["data"].items() if value}
        self.vault.write(path, {**role, **settings})
        return role

    def end_sessions(self, user: str) -> None:
        if self.is_postgresql:  # The sessions of a dropped role have no name.
            self.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = current_database() "
                     f"AND usesysid IS NOT NULL AND COALESCE(usename, '{user}') = '{user}'")
        else:
            self.server.kill_user(user)

    def create_account(self) -> tuple[str, str]:
        """Create a user that Vault does not own, and return its name and password. MySQL and MariaDB lock it after five failures."""
        user, password = f"{self.database}_static", new_password()
        if self.is_postgresql:
            self.sql(f"CREATE ROLE {user} LOGIN PASSWORD '{password}' IN ROLE {self.database}_owner")
            return user, password
        limit = {"mysql": "FAILED_LOGIN_ATTEMPTS 5 PASSWORD_LOCK_TIME 1",
                 "mariadb": "; SET GLOBAL max_password_errors = 5"}[self.server.kind]
        self.sql(f"CREATE USER {user} IDENTIFIED BY '{password}' {limit}; GRANT ALL ON {self.database}.* TO {user}")
        return user, password

    def set_password(self, user: str, password: str) -> None:
        self.sql(f"ALTER USER {user} {'PASSWORD' if self.is_postgresql else 'IDENTIFIED BY'} '{password}'")

    def failed_logins(self, user: str) -> int:
        log = self._read_log(self._server_log)
        return log.count(f'authentication failed for user "{user}"' if self.is_postgresql else f"Access denied for user '{user}'")


class Firewall:
    """Drops the idle connections of a relay without notifying either side. New connections pass."""

    def __init__(self) -> None:
        self.last_used: dict[socket.socket, float] = {}
        self.dropped: set[socket.socket] = set()
        self.stuck: set[socket.socket] = set()  # The dropped connections that a peer has since tried to use or close.
        self.removed = threading.Event()

    def drop_idle(self, since: float) -> None:
        self.dropped = {connection for connection, used in self.last_used.copy().items() if used < since}

    def are_all_stuck(self) -> bool:
        return all(connection in self.stuck or connection.fileno() < 0 for connection in self.dropped)

    def on_traffic(self, connection: socket.socket) -> None:
        self.last_used[connection] = time.monotonic()
        if connection in self.dropped:
            self.stuck.add(connection)
            self.removed.wait()


@contextlib.contextmanager
def relay(target: str | tuple[str, int], admit: Callable[[], bool] = lambda: True,
          rewrite: Callable[[bytes], bytes] = lambda data: data, firewall: Firewall | None = None) -> Iterator[Any]:
    """Yield the address of a relay to a UNIX socket or a TCP port. It closes a new connection unless admit() returns True."""
    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            if not admit():
                return
            with socket.socket(self.request.family) as upstream, contextlib.suppress(OSError):
                upstream.connect(target)
                peers = {upstream: self.request, self.request: upstream}
                while True:
                    source = select.select(list(peers), [], [])[0][0]
                    if firewall:
                        firewall.on_traffic(self.request)
                    if not (data := source.recv(65536)):
                        return
                    peers[source].sendall(rewrite(data))

    with (socketserver.ThreadingUnixStreamServer(f"{target}.{next(_numbers)}", Handler) if isinstance(target, str)
          else socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler)) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=[0.1], daemon=True).start()
        try:
            yield server.server_address
        finally:
            server.shutdown()


@contextlib.contextmanager
def agent_without_keep(scenario: Scenario) -> Iterator[tuple[str, threading.Event]]:
    """Yield the socket of a relay that turns the keep request into an unknown one, and an event that is set when it does."""
    was_asked = threading.Event()

    def rewrite(data: bytes) -> bytes:
        if b"/keep HTTP/" in data:
            was_asked.set()
        return data.replace(b"/keep HTTP/", b"/none HTTP/")

    with relay(scenario.socket, rewrite=rewrite) as path:
        yield path, was_asked


@contextlib.contextmanager
def database_relay(scenario: Scenario, admit: Callable[[], bool] = lambda: True,
                   firewall: Firewall | None = None) -> Iterator[dict[str, object]]:
    """Yield the settings of a pool whose logins pass through admit(). The pools close before the relay does."""
    with contextlib.ExitStack() as stack:
        _, port = stack.enter_context(relay((scenario.host, scenario.port), admit, firewall=firewall))
        path = "" if scenario.is_postgresql else stack.enter_context(relay(str(scenario.server.socket), admit, firewall=firewall))
        stack.callback(scenario.close_pools)
        if firewall:
            stack.callback(firewall.removed.set)
        yield {"port": port, "db_socket": path}


class SlowLogins:
    """Delays the logins of a database_relay(), and records when each arrived."""

    def __init__(self, seconds: float) -> None:
        self.seconds = seconds
        self.arrivals: list[float] = []

    def admit(self) -> bool:
        self.arrivals.append(time.monotonic())
        time.sleep(self.seconds)
        return True

    def have_overlapped(self, count: int) -> bool:
        arrivals = sorted(self.arrivals)
        return any(last - first < self.seconds for first, last in zip(arrivals, arrivals[count - 1:], strict=False))


@contextlib.contextmanager
def pool_behind_relay(scenario: Scenario) -> Iterator[tuple[Pool, Callable[[], None], threading.Event]]:
    """Yield a pool, a function that leaves its next login without a response, and an event that is set when that login hangs."""
    to_hang, hangs, finished = threading.Semaphore(0), threading.Event(), threading.Event()

    def admit() -> bool:
        if not to_hang.acquire(blocking=False):
            return True
        hangs.set()
        finished.wait()
        return False

    with database_relay(scenario, admit) as address, contextlib.ExitStack() as stack:
        stack.callback(finished.set)
        yield scenario.open(**address), to_hang.release, hangs
