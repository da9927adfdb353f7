"""The throughput of the Go pools with the library, relative to the same pools with a fixed password.

Four goroutines run transactions of one primary-key SELECT. The pools share a process and take turns in rounds of 0.1 s, after a
warm-up. A second pool with a fixed password shows the noise of the method.
"""

import contextlib
import itertools
import time
from pathlib import Path
from typing import Any

from driver import Driver, DriverError, Program
from pool_fixture import PoolFixture
from postgresql import PostgreSql
from toolchain import PROGRAMS, go
import measure
import report
import servers

POOLS = ("fixed", "managed", "control")
TITLES = {"sql": "database/sql", "pgxpool": "pgxpool"}


def per_second(program: Program, name: str) -> float:
    start = time.monotonic()
    program("load", name, 4, 0, "SELECT login FROM ledger WHERE id = 1")
    time.sleep(0.1)
    commits, failures, error = program("stop", name)
    if int(failures):
        raise servers.Failed(f"{failures} transactions failed in the {name} pool; the first with: {error}")
    return int(commits) / (time.monotonic() - start)


class Bench:
    def __init__(self) -> None:
        self.results = measure.Results()
        self.versions: dict[str, str] = {}
        self.cells: list[str] = []

    def run(self, cell: str, pool: PoolFixture, program: Program, seconds: float) -> None:
        pool.sql("INSERT INTO ledger (login) VALUES ('bench')")
        fixed = pool.fixed_user()
        settings = {"server": "postgresql" if pool.is_postgresql else "mysql", "host": pool.host, "port": pool.port,
                    "database": pool.database, "db_socket": "" if pool.is_postgresql else pool.server.socket, "size": 4}
        for name in POOLS:
            own = ({"socket": pool.socket, "secret": "db"} if name == "managed" else
                   {"fixed_user": fixed["username"], "fixed_password": fixed["password"]})
            program("open", name, *(f"{key}={value}" for key, value in {**settings, **own}.items()))
        self.cells.append(cell)
        start = time.monotonic()
        for order in itertools.cycle(itertools.permutations(POOLS)):
            elapsed = time.monotonic() - start
            if elapsed > seconds:
                break
            rates = {name: per_second(program, name) for name in order}
            for name in POOLS if elapsed > seconds / 10 else ():
                self.results.add(cell, name, per_second=rates[name], ratio=rates[name] / rates["fixed"])

    def targets(self) -> list[report.Goal]:
        return [report.Goal(f"{cell}: throughput, of a fixed password's", ">= 0.97", self.results.value(cell, "managed", "ratio"), 3)
                for cell in self.cells]

    def text(self) -> str:
        rows = [[f"{cell}, {name}", str(len(runs)), report.number(self.results.value(cell, name, "per_second")),
                 report.number(self.results.value(cell, name, "ratio"), 3)] for (cell, name), runs in self.results.runs.items()]
        return f"{report.goals_table(self.targets())}\n\n{report.table(['medians', 'rounds', 'transactions/s', 'of fixed'], rows)}\n"


def bench(plan: Any, folder: str) -> Bench:
    """Return the Bench after its run."""
    result, executable = Bench(), str(Path(folder, "go-driver"))
    try:
        go(PROGRAMS, "build", "-o", executable, "./driver", env={})
    except RuntimeError as error:
        raise servers.Failed(str(error)) from None
    result.versions["Go"] = go(PROGRAMS, "env", "GOVERSION").strip()
    with contextlib.ExitStack() as stack:
        scratch = servers.Scratch("leasekeeper-bench")
        stack.callback(scratch.remove)
        bao, mysql, postgresql = servers.OpenBao(scratch), servers.new_database(scratch), PostgreSql(scratch)
        mysql.options.append("--general-log=0")
        for server in bao, mysql, postgresql:
            stack.callback(server.stop)
            server.start()
        for kind, server in ("sql", mysql), ("sql", postgresql), ("pgxpool", postgresql):
            pool = PoolFixture(scratch, bao, server)
            stack.callback(pool.stop)
            program = Program(Driver(kind, [executable, kind], ()), pool.start_agent().agent.dir / "go.log")
            stack.callback(program.stop)
            try:
                result.run(f"{TITLES[kind]} on {server.title}", pool, program, 2 if plan.quick else 30)
            except DriverError as error:
                raise servers.Failed(f"the Go driver failed: {error}") from None
    return result
