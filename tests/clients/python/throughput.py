"""Compares engines for tests/bench/python_bench.py. It is imported by program.py, which has the URL and the event loop."""

import asyncio
import concurrent.futures
import itertools
import time

from sqlalchemy import text, util
from sqlalchemy.ext.asyncio import AsyncEngine

WORKERS, TRANSACTIONS = 4, 25
QUERY = text("SELECT login FROM ledger WHERE id = 1")


def work(engine):
    for _ in range(TRANSACTIONS):
        with engine.begin() as connection:
            connection.execute(QUERY).one()


async def work_async(engine):
    for _ in range(TRANSACTIONS):
        async with engine.begin() as connection:
            (await connection.execute(QUERY)).one()


def compare(engines, seconds):
    """Run short rounds on the named engines, in every order. Return each engine's measurements, one for each round."""
    def measure(engine):
        start, cpu = time.perf_counter(), time.process_time()
        if engine.dialect.is_async:
            util.await_only(asyncio.gather(*(work_async(AsyncEngine(engine)) for _ in range(WORKERS))))
        else:
            list(threads.map(work, [engine] * WORKERS))
        count = WORKERS * TRANSACTIONS
        return {"per_second": count / (time.perf_counter() - start), "cpu_us": (time.process_time() - cpu) * 1e6 / count}

    rounds = {name: [] for name in engines}
    with concurrent.futures.ThreadPoolExecutor(WORKERS) as threads:
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            # Connections differ in speed, so no engine keeps the same ones for long.
            for engine in engines.values():
                engine.dispose()
                measure(engine)
            for order in itertools.permutations(engines):
                for name in order:
                    rounds[name].append(measure(engines[name]))
    return rounds
