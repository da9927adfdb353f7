"""The driver of the conformance suite (see ../driver.py). The arguments name a class of pools.py and its options."""

import concurrent.futures
import contextlib
import logging
import sys
import threading

import pools


class Transaction:
    """A transaction in a thread of its own."""

    def __init__(self, pool):
        self.thread, self.stack = concurrent.futures.ThreadPoolExecutor(1), contextlib.ExitStack()
        self.stack.callback(pool.end_thread)
        try:
            self.execute = self.call(self.stack.enter_context, pool.transaction())
        except Exception:
            self.end()
            raise

    def call(self, function, *args):
        return self.thread.submit(function, *args).result()

    def end(self, error=None):
        """Commit, or roll back if there is an error."""
        with self.thread:
            self.call(self.stack.__exit__, error and type(error), error, None)


class Commands:
    """The commands on one pool."""

    def __init__(self, *settings):
        kind = {"sqlalchemy": pools.SqlAlchemy, "psycopg": pools.Psycopg, "django": pools.Django}[sys.argv[1]]
        self.pool = kind(dict(setting.split("=", 1) for setting in settings), *sys.argv[2:])
        self.thread = concurrent.futures.ThreadPoolExecutor(1)
        self.transactions, self.workers, self.results = {}, [], []
        self.stopped = threading.Event()

    def transact(self, sql):
        with self.pool.transaction() as execute:
            return execute(sql)

    def query(self, sql):
        return [self.thread.submit(self.transact, sql).result()]

    def begin(self, name):
        self.transactions[name] = Transaction(self.pool)

    def run(self, name, sql):
        return [self.transactions[name].call(self.transactions[name].execute, sql)]

    def commit(self, name):
        self.transactions.pop(name).end()

    def load(self, workers, pause_ms, sql):
        def work():
            while not self.stopped.is_set():
                try:
                    self.transact(sql)
                    self.results.append(None)
                except Exception as error:
                    self.results.append(describe(error))
                self.stopped.wait(int(pause_ms) / 1000)
            self.pool.end_thread()

        self.stopped.clear()
        self.workers, self.results = [threading.Thread(target=work, daemon=True) for _ in range(int(workers))], []
        for worker in self.workers:
            worker.start()

    def stop(self):
        self.stopped.set()
        for worker in self.workers:
            worker.join()
        errors = list(filter(None, self.results))
        return [len(self.results) - len(errors), len(errors), errors[0] if errors else ""]

    def get(self):
        return [self.pool.client.get(self.pool.secret).data["username"]]

    def close(self):
        self.stopped.set()
        for transaction in self.transactions.values():
            with contextlib.suppress(Exception):  # The test may have ended the session.
                transaction.end(RuntimeError("closing"))
        self.pool.abort()
        self.stop()
        with self.thread:
            self.thread.submit(self.pool.end_thread).result()
        self.pool.close()


def describe(error):
    cause = f"; caused by {describe(error.__cause__)}" if error.__cause__ else ""
    return " ".join(f"{type(error).__name__}: {error}{cause}".split())


def main():
    logging.basicConfig(level=logging.WARNING, format="%(asctime)s %(levelname)s %(name)s: %(message)s")
    logging.getLogger("leasekeeper").setLevel(logging.DEBUG)
    # SQLAlchemy logs a traceback when it rolls back or closes a session that the test has ended.
    logging.getLogger("sqlalchemy.pool").setLevel(logging.CRITICAL)
    opened = {}
    for line in sys.stdin:
        verb, name, *fields = line.rstrip("\n").split("\t")
        try:
            if verb == "open":
                opened[name], values = Commands(f"name={name}", *fields), None
            else:
                values = getattr(opened.pop(name) if verb == "close" else opened[name], verb)(*fields)
            reply = ["ok", *(values or ())]
        except Exception as error:
            reply = ["error", describe(error)]
        print(*reply, sep="\t", flush=True)


if __name__ == "__main__":
    main()
