"""The throughput of a HikariCP pool that the Java library manages, relative to the same pool with a fixed password.

Four threads run transactions of one primary-key SELECT. The pools share a JVM and take turns in rounds of 0.1 s, after a warm-up.
A second pool with a fixed password shows the noise of the method.
"""

import contextlib
import itertools
import os
import statistics
import subprocess
import time

from jvm import Jvm, jdbc_url
from pool_fixture import PoolFixture
from postgresql import PostgreSql
import measure
import report
import servers

POOLS = ("fixed", "managed", "control")


def per_second(java, name):
    start = time.monotonic()
    java.start_load("SELECT login FROM ledger WHERE id = 1", threads=4, pause_ms=0, name=name)
    time.sleep(0.1)
    commits, failures = java.stop_load()
    if failures:
        raise servers.Failed(f"{failures} transactions failed in the {name} pool:\n{java.log()[-2000:]}")
    return commits / (time.monotonic() - start)


class Bench:
    def __init__(self):
        self.results, self.versions, self.databases = measure.Results(), {}, []

    def run(self, pool, java, seconds):
        pool.sql("INSERT INTO ledger (login) VALUES ('bench')")
        fixed = {**pool.fixed_user(), "jdbcUrl": jdbc_url(pool), "maximumPoolSize": 4}
        for name in "fixed", "control":
            java("plain", *(f"{key}={value}" for key, value in fixed.items()), name=name)
        java.manage(pool, name="managed", maximumPoolSize=4)
        self.databases.append(pool.server.title)
        start = time.monotonic()
        for order in itertools.cycle(itertools.permutations(POOLS)):
            elapsed = time.monotonic() - start
            if elapsed > seconds:
                break
            rates = {name: per_second(java, name) for name in order}
            if elapsed > seconds / 4 and rates["fixed"]:
                for name in POOLS:
                    self.results.add(pool.server.title, name, per_second=rates[name], ratio=rates[name] / rates["fixed"])

    def targets(self):
        return [report.Goal(f"HikariCP on {database}: throughput, of a fixed password's", ">= 0.97",
                            self.results.value(database, "managed", "ratio"), 3) for database in self.databases]

    def text(self):
        rows = [[f"{database}, {name}", str(len(runs)),
                 *(report.number(statistics.median(run[key] for run in runs), digits)
                   for key, digits in (("per_second", 0), ("ratio", 3)))]
                for (database, name), runs in self.results.runs.items()]
        return f"{report.goals_table(self.targets())}\n\n{report.table(['medians', 'rounds', 'transactions/s', 'of fixed'], rows)}\n"


def bench(plan, folder):
    """Return the Bench after its run."""
    if subprocess.run([os.path.join(servers.TOP, "tests/clients/java/build.sh")], check=False).returncode:
        raise servers.Failed("the Java library could not be built")
    result = Bench()
    with contextlib.ExitStack() as stack:
        scratch = servers.Scratch("leasekeeper-bench")
        stack.callback(scratch.remove)
        bao, mysql, postgresql = servers.OpenBao(scratch), servers.new_database(scratch), PostgreSql(scratch)
        mysql.options.append("--general-log=0")
        for server in bao, mysql, postgresql:
            stack.callback(server.stop)
            server.start()
        for server in mysql, postgresql:
            pool = PoolFixture(scratch, bao, server)
            stack.callback(pool.stop)
            java = Jvm(pool.start_agent().agent.dir / "java.log", pool.socket, options=["-Dlevel=INFO"])
            with contextlib.closing(java):
                result.run(pool, java, 4 if plan.quick else 22)
    return result
