"""An application for the Python library's tests, which run in another interpreter than the drivers and SQLAlchemy.

It executes each JSON string on standard input as code in this module, and replies with the value of the last expression. For an
asynchronous URL the code runs on an event loop, inside SQLAlchemy's greenlet, so that the same code tests both kinds of engine.
"""

import ast
import asyncio
import json
import logging
import os
import sys
import threading
import traceback
from pathlib import Path

import sqlalchemy
from sqlalchemy import text
from sqlalchemy.ext.asyncio import create_async_engine

import leasekeeper.sqlalchemy

URL, INSERT = sqlalchemy.engine.make_url(sys.argv[1]), sys.argv[2]
PASSWORDS = Path(os.environ["LEASEKEEPER_SOCKET"]).with_name("passwords")
CLIENT = leasekeeper.Client(timeout=60)
IS_ASYNC = URL.get_dialect().is_async
USER = "SELECT session_user" if URL.get_backend_name() == "postgresql" else "SELECT SUBSTRING_INDEX(USER(), '@', 1)"


def unmanaged(url):
    return create_async_engine(url).sync_engine if IS_ASYNC else sqlalchemy.create_engine(url)


def managed(name="db", client=None, url=URL, **options):
    engine = (create_async_engine if IS_ASYNC else sqlalchemy.create_engine)(url, **options)
    leasekeeper.sqlalchemy.manage(engine, name, client=client or CLIENT)
    return engine.sync_engine if IS_ASYNC else engine


def record_password(body, parse=leasekeeper._client.parse_secret):
    """Save each password beside the agent's socket, so that the test can search the log for it."""
    with PASSWORDS.open("a") as file:
        print(body["data"].get("password", ""), file=file)
    return parse(body)


def user(engine):
    with engine.connect() as connection:
        return connection.scalar(text(USER))


def fill(engine, count):
    """Leave idle connections in the pool."""
    for connection in [engine.connect() for _ in range(count)]:
        connection.close()


class Load:
    """Concurrent transactions of two inserts each. They pause in the middle, so a rotation finds some of them open."""

    def __init__(self, engine, workers):
        self.errors = []
        self.stopped = threading.Event()
        self.workers = [threading.Thread(target=self.run, args=[engine], daemon=True) for _ in range(workers)]
        for worker in self.workers:
            worker.start()

    def run(self, engine):
        while not self.stopped.wait(0.002):
            try:
                with engine.begin() as connection:
                    connection.execute(text(INSERT))
                    self.stopped.wait(0.02)
                    connection.execute(text(INSERT))
            except Exception as error:
                self.errors.append(str(error))

    def stop(self):
        self.stopped.set()
        for worker in self.workers:
            worker.join()
        return self.errors


def execute(code):
    tree = ast.parse(code)
    last = tree.body.pop().value if isinstance(tree.body[-1], ast.Expr) else ast.Constant(None, lineno=1, col_offset=0)
    try:
        exec(compile(tree, "test", "exec"), globals())
        reply = {"value": eval(compile(ast.Expression(last), "test", "eval"), globals())}
    except Exception as error:
        traceback.print_exc()
        reply = {"error": f"{type(error).__name__}: {error}"}
    print(json.dumps(reply, default=repr), flush=True)


async def serve_async():
    while line := await asyncio.to_thread(sys.stdin.readline):
        await sqlalchemy.util.greenlet_spawn(execute, json.loads(line))


if __name__ == "__main__":
    leasekeeper._client.parse_secret = record_password
    logging.basicConfig(level=logging.DEBUG)
    logging.getLogger("sqlalchemy.pool").setLevel(logging.INFO)
    if IS_ASYNC:
        asyncio.run(serve_async())
    else:
        for line in sys.stdin:
            execute(json.loads(line))
