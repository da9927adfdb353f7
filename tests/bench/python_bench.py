"""The throughput of a SQLAlchemy engine that the Python library manages, relative to the same engine with a fixed password.

Four workers run transactions of one primary-key SELECT, which makes the library's cost for each checkout as visible as it can be.
The engines take turns in rounds of 100 transactions. A second engine with a fixed password shows the noise of the method.
"""

import contextlib
import os
import statistics
import sys

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "integration"))

from pool_fixture import PoolFixture
from postgresql import PostgreSql
from python_support import Program
import measure
import report
import servers

DRIVERS = ("pymysql", "asyncpg")


class Bench:
    def __init__(self):
        self.results, self.versions = measure.Results(), {}

    def run(self, pool, driver, seconds):
        pool.sql("INSERT INTO ledger (login) VALUES ('bench')")
        program = Program(pool, driver)
        try:
            self.versions["SQLAlchemy"] = program("sqlalchemy.__version__")
            rounds = program(f"""
                import throughput
                logging.disable(logging.INFO)
                fixed = URL.set(**{pool.fixed_user()!r})
                throughput.compare(dict(fixed=unmanaged(fixed), managed=managed(), control=unmanaged(fixed)), {seconds})""")
        finally:
            program.stop()
        for name, runs in rounds.items():
            for run, fixed in zip(runs, rounds["fixed"], strict=True):
                self.results.add(driver, name, **run, ratio=run["per_second"] / fixed["per_second"])

    def targets(self):
        return [report.Goal(f"SQLAlchemy with {driver}: throughput, of a fixed password's", ">= 0.97",
                            self.results.value(driver, "managed", "ratio"), 3) for driver in DRIVERS]

    def text(self):
        columns = (("transactions/s", "per_second", 0), ("client CPU µs each", "cpu_us", 0), ("of fixed", "ratio", 3))
        rows = [[f"{driver}, {name}", str(len(runs)),
                 *(report.number(statistics.median(run[key] for run in runs), digits) for _, key, digits in columns)]
                for (driver, name), runs in self.results.runs.items()]
        table = report.table(["medians", "rounds", *(title for title, _, _ in columns)], rows)
        return f"{report.goals_table(self.targets())}\n\n{table}\n"


def bench(plan, folder):
    """Return the Bench after its run."""
    result = Bench()
    with contextlib.ExitStack() as stack:
        scratch = servers.Scratch("leasekeeper-bench")
        stack.callback(scratch.remove)
        bao, mysql, postgresql = servers.OpenBao(scratch), servers.new_database(scratch), PostgreSql(scratch)
        mysql.options.append("--general-log=0")
        for server in (bao, mysql, postgresql):
            stack.callback(server.stop)
            server.start()
        for server, driver in zip((mysql, postgresql), DRIVERS, strict=True):
            pool = PoolFixture(scratch, bao, server)
            stack.callback(pool.stop)
            result.run(pool.start_agent(), driver, 2 if plan.quick else 20)
    return result
