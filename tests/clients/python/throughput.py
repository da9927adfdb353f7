"""Compares pools for tests/bench/python_bench.py. It is imported by program.py, which has the URL and the event loop.

Each class is a pool that is managed, or logs in with `fixed`. run() does one round, and renew() replaces the connections.
"""

import asyncio
import concurrent.futures
import itertools
import time

import django
import psycopg_pool
import sqlalchemy
from django.db import connections, transaction
from sqlalchemy.ext.asyncio import create_async_engine
from sqlalchemy.util import await_

import leasekeeper.psycopg
import leasekeeper.sqlalchemy

WORKERS, TRANSACTIONS = 4, 25
SQL = "SELECT login FROM ledger WHERE id = 1"
QUERY = sqlalchemy.text(SQL)
THREADS = [concurrent.futures.ThreadPoolExecutor(1) for _ in range(WORKERS)]


def in_each_thread(function):
    for future in [thread.submit(function) for thread in THREADS]:
        future.result()


class Pool:
    is_async = False

    def run(self):
        if self.is_async:
            await_(asyncio.gather(*(self.work_async() for _ in range(WORKERS))))
        else:
            in_each_thread(self.work)

    def close(self):
        pass


class SqlAlchemy(Pool):
    def __init__(self, url, fixed):
        self.is_async = url.get_dialect().is_async
        self.engine = (create_async_engine if self.is_async else sqlalchemy.create_engine)(url.set(**fixed))
        if not fixed:
            leasekeeper.sqlalchemy.manage(self.engine, "db")

    def work(self):
        for _ in range(TRANSACTIONS):
            with self.engine.begin() as connection:
                connection.execute(QUERY).one()

    async def work_async(self):
        for _ in range(TRANSACTIONS):
            async with self.engine.begin() as connection:
                (await connection.execute(QUERY)).one()

    def renew(self):
        getattr(self.engine, "sync_engine", self.engine).dispose()


class Psycopg(Pool):
    def __init__(self, url, fixed):
        self.is_async = url.get_dialect().is_async
        self.wait = await_ if self.is_async else lambda result: result
        kind = psycopg_pool.AsyncConnectionPool if self.is_async else psycopg_pool.ConnectionPool
        self.pool = kind(url.set(drivername="postgresql", **fixed).render_as_string(hide_password=False), min_size=WORKERS, open=False)
        if not fixed:
            leasekeeper.psycopg.manage(self.pool, "db")
        self.wait(self.pool.open(wait=True))

    def work(self):
        for _ in range(TRANSACTIONS):
            with self.pool.connection() as connection:
                connection.execute(SQL).fetchone()

    async def work_async(self):
        for _ in range(TRANSACTIONS):
            async with self.pool.connection() as connection:
                await (await connection.execute(SQL)).fetchone()

    def renew(self):
        self.wait(self.pool.drain())
        self.wait(self.pool.wait())

    def close(self):
        self.wait(self.pool.close())


class DjangoPersistent(Pool):
    """Each transaction is a request."""

    settings = {"CONN_MAX_AGE": None}

    def __init__(self, url, fixed):
        django.setup()
        database = {**connections.settings["default"], **self.settings}
        if fixed:
            database.update(ENGINE=f"django.db.backends.{url.get_backend_name()}", USER=fixed["username"], PASSWORD=fixed["password"])
        self.alias = f"pool{len(connections.settings)}"
        connections.settings[self.alias] = database

    def work(self):
        connection = connections[self.alias]
        for _ in range(TRANSACTIONS):
            connection.close_if_unusable_or_obsolete()  # The signals request_started and request_finished call this.
            with transaction.atomic(self.alias), connection.cursor() as cursor:
                cursor.execute(SQL)
                cursor.fetchone()
            connection.close_if_unusable_or_obsolete()

    def renew(self):
        in_each_thread(self.close_connection)

    def close_connection(self):
        connections[self.alias].close()


class DjangoPool(DjangoPersistent):
    settings = {"CONN_MAX_AGE": 0, "OPTIONS": {"pool": {"min_size": WORKERS}}}

    def renew(self):
        self.close()
        self.run()
        connections[self.alias].pool.wait()

    def close(self):
        connections[self.alias].close_pool()


def compare(kind, url, fixed, seconds):
    """Run short rounds on three pools of a kind, in every order. Return each pool's measurements, one for each round."""
    def measure(pool):
        # The pools share their drivers' code, which Python specializes for the classes that it has just seen. Only the managed
        # pool has subclasses, so without a round to warm up, it would pay for a switch more often than each of the other two.
        pool.run()
        start, cpu = time.perf_counter(), time.process_time()
        pool.run()
        count = WORKERS * TRANSACTIONS
        return {"per_second": count / (time.perf_counter() - start), "cpu_us": (time.process_time() - cpu) * 1e6 / count}

    pools = {"fixed": kind(url, fixed), "managed": kind(url, {}), "control": kind(url, fixed)}
    rounds = {name: [] for name in pools}
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        # Connections differ in speed, so no pool keeps the same ones for long.
        for pool in pools.values():
            pool.renew()
        for order in itertools.permutations(pools):
            for name in order:
                rounds[name].append(measure(pools[name]))
    for pool in pools.values():
        pool.close()
    return rounds
