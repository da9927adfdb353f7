"""The throughput of each pool that the Python library manages, relative to the same pool with a fixed password.

Four workers run transactions of one primary-key SELECT, which makes the library's cost for each checkout as visible as it can be.
The pools take turns in rounds of 100 transactions. A second pool with a fixed password shows the noise of the method.
"""

import contextlib
import statistics

from pool_fixture import PoolFixture
from postgresql import PostgreSql
from python_support import Program
import measure
import report
import servers

# The class in tests/clients/python/throughput.py, and the driver in its URL.
POOLS = {
    "SQLAlchemy with pymysql": ("SqlAlchemy", "pymysql"),
    "SQLAlchemy with asyncpg": ("SqlAlchemy", "asyncpg"),
    "psycopg_pool": ("Psycopg", "psycopg"),
    "psycopg_pool, async": ("Psycopg", "psycopg_async"),
    "Django with a pool": ("DjangoPool", "psycopg"),
    "Django, persistent, psycopg": ("DjangoPersistent", "psycopg"),
    "Django, persistent, mysqlclient": ("DjangoPersistent", "pymysql"),
}


class Bench:
    def __init__(self):
        self.results, self.versions = measure.Results(), {}

    def run(self, pool, title, seconds):
        kind, driver = POOLS[title]
        program = Program(pool, driver)
        try:
            rounds = program(f"""
                import throughput
                logging.disable(logging.INFO)
                throughput.compare(throughput.{kind}, URL, {pool.fixed_user()!r}, {seconds})""")
            for name in ("SQLAlchemy", "psycopg_pool", "Django"):
                self.versions[name] = program(f"throughput.{name.lower()}.__version__")
        finally:
            program.stop()
        for name, runs in rounds.items():
            for run, fixed in zip(runs, rounds["fixed"], strict=True):
                self.results.add(title, name, **run, ratio=run["per_second"] / fixed["per_second"])

    def targets(self):
        return [report.Goal(f"{title}: throughput, of a fixed password's", ">= 0.97",
                            self.results.value(title, "managed", "ratio"), 3) for title in POOLS]

    def text(self):
        columns = (("transactions/s", "per_second", 0), ("client CPU µs each", "cpu_us", 0), ("of fixed", "ratio", 3))
        rows = [[f"{title}: {name}", str(len(runs)),
                 *(report.number(statistics.median(run[key] for run in runs), digits) for _, key, digits in columns)]
                for (title, name), runs in self.results.runs.items()]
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
        on_mysql, on_postgresql = (PoolFixture(scratch, bao, server) for server in (mysql, postgresql))
        for pool in (on_mysql, on_postgresql):
            stack.callback(pool.stop)
            pool.start_agent().sql("INSERT INTO ledger (login) VALUES ('bench')")
        for title, (_, driver) in POOLS.items():
            result.run(on_mysql if driver == "pymysql" else on_postgresql, title, 1 if plan.quick else 20)
    return result
