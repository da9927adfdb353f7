"""Each integration behind one blocking interface. A framework is imported only if it is used."""

import asyncio
import contextlib
import sys
import threading

import leasekeeper
from leasekeeper._rotation import default_client

TIMEOUT = 60
SHARED_LOOP = asyncio.new_event_loop()
if "gevent" not in sys.modules:  # Django refuses to run in the thread of an event loop, and all greenlets share one thread.
    threading.Thread(target=SHARED_LOOP.run_forever, daemon=True).start()


def on_shared_loop(awaitable):
    async def wait():
        return await awaitable
    return asyncio.run_coroutine_threadsafe(wait(), SHARED_LOOP).result()


@contextlib.contextmanager
def entered(manager, wait):
    """Enter an asynchronous context manager. wait() runs an awaitable."""
    value = wait(manager.__aenter__())
    try:
        yield value
    finally:
        wait(manager.__aexit__(*sys.exc_info()))


def first_value(row):
    return row[0] if row else ""


def run_on_cursor(connection, sql):
    with contextlib.closing(connection.cursor()) as cursor:
        cursor.execute(sql)
        return first_value(cursor.fetchone()) if cursor.description else ""


def url_credentials(settings):
    return f"{settings['url_user']}:{settings['url_password']}@" if "url_user" in settings else ""


def hosts(settings, form="{host}:{port}", separator=","):
    return separator.join([form.format(**settings)] * int(settings.get("hosts", 1)))


class Pool:
    """transaction() is a context manager that yields a function, which runs a statement and returns its first value."""

    def __init__(self, settings):
        self.secret, self.size = settings["secret"], int(settings["size"])
        self.reuses, self.is_raw = settings.get("reuse") != "no", settings.get("raw") == "yes"
        self.options = {"socket": settings["socket"], "consumer": settings["consumer"], "timeout": TIMEOUT}
        if "lockout_limit" in settings:
            self.options["lockout_limit"] = int(settings["lockout_limit"])
        self.client = leasekeeper.Client(**self.options)

    def end_thread(self):
        """The calling thread will not use the pool again."""

    def abort(self):
        """Make the threads fail that wait for a connection."""
        self.client.close()

    def close(self):
        """No thread uses the pool any more."""


class SqlAlchemy(Pool):
    def __init__(self, settings, dialect, mode=None):
        import sqlalchemy
        from sqlalchemy.ext.asyncio import create_async_engine
        import leasekeeper.sqlalchemy

        super().__init__(settings)
        address = f"{settings['host']}:{settings['port']}/{settings['database']}"
        if settings["server"] == "mysql":
            address = f"localhost/{settings['database']}?unix_socket={settings['db_socket']}"
            address += "&ssl_disabled=true" if dialect.endswith("+pymysql") else ""
        elif "hosts" in settings:
            address = f"/{settings['database']}?" + hosts(settings, "host={host}:{port}", "&")
        url = sqlalchemy.engine.make_url(f"{dialect}://{url_credentials(settings)}{address}")
        self.is_async, self.own_loops = url.get_dialect().is_async, mode == "loops"
        # SQLAlchemy guards an engine's first connection with an asyncio lock, which never wakes a waiter on another loop.
        self.connect_lock = threading.Lock() if self.own_loops else contextlib.nullcontext()
        options = {"pool_size": self.size, "max_overflow": 0, "pool_timeout": TIMEOUT}
        create = create_async_engine if self.is_async else sqlalchemy.create_engine
        self.engine = create(url, **({"poolclass": sqlalchemy.pool.NullPool} if self.own_loops or not self.reuses else options))
        leasekeeper.sqlalchemy.manage(self.engine, self.secret, client=self.client)

    @contextlib.contextmanager
    def transaction(self):
        def execute(sql):
            if self.is_raw and self.is_async:
                return wait(connection.run_sync(lambda blocking: run_on_cursor(blocking.connection, sql)))
            if self.is_raw:
                return run_on_cursor(connection.connection, sql)
            result = wait(connection.exec_driver_sql(sql))
            return first_value(result.first()) if result.returns_rows else ""

        with contextlib.ExitStack() as stack:
            wait = on_shared_loop if self.is_async else lambda result: result
            if self.own_loops:
                wait = stack.enter_context(contextlib.closing(asyncio.new_event_loop())).run_until_complete
            with self.connect_lock:
                connection = stack.enter_context(entered(self.engine.begin(), wait) if self.is_async else self.engine.begin())
                self.connect_lock = contextlib.nullcontext()
            yield execute

    def close(self):
        on_shared_loop(self.engine.dispose()) if self.is_async else self.engine.dispose()


class Psycopg(Pool):
    def __init__(self, settings, mode=None):
        import psycopg_pool
        import leasekeeper.psycopg

        super().__init__(settings)
        self.is_async = mode == "async"
        self.wait = on_shared_loop if self.is_async else lambda result: result
        kind = psycopg_pool.AsyncConnectionPool if self.is_async else psycopg_pool.ConnectionPool
        self.pool = kind(f"postgresql://{url_credentials(settings)}{hosts(settings)}/{settings['database']}",
                         min_size=self.size, timeout=TIMEOUT, open=False)
        leasekeeper.psycopg.manage(self.pool, self.secret, client=self.client)
        self.wait(self.pool.open())

    @contextlib.contextmanager
    def transaction(self):
        import psycopg

        def execute(sql):
            plain_cursor = psycopg.AsyncCursor if self.is_async else psycopg.Cursor
            cursor = self.wait((plain_cursor(connection) if self.is_raw else connection).execute(sql))
            return first_value(self.wait(cursor.fetchone())) if cursor.description else ""

        with entered(self.pool.connection(), self.wait) if self.is_async else self.pool.connection() as connection:
            yield execute

    def abort(self):
        self.wait(self.pool.close(TIMEOUT))
        super().abort()


class Django(Pool):
    """Each pool is an alias, and each transaction is a request."""

    def __init__(self, settings, mode=None):
        import django.conf
        import django.db

        super().__init__(settings)
        if not django.conf.settings.configured:
            sys.path.append("/usr/lib/python3/dist-packages")  # mysqlclient has no wheels, so this is Debian's.
            django.conf.settings.configure(LOGGING_CONFIG=None)
            django.setup()
        self.alias, self.connections, self.has_pool = settings["name"], django.db.connections, mode == "pool"
        self.serves_requests = settings.get("requests") != "no"
        database = {
            "ENGINE": f"leasekeeper.django.{settings['server']}", "NAME": settings["database"],
            "HOST": settings.get("db_socket", hosts(settings, "{host}")), "PORT": settings["port"],
            "USER": settings.get("url_user", ""), "PASSWORD": settings.get("url_password", ""),
            "LEASEKEEPER": {"secret": self.secret, **self.options},
            **({"OPTIONS": {"pool": {"min_size": self.size, "timeout": TIMEOUT}}} if self.has_pool
               else {"CONN_MAX_AGE": None if self.reuses else 0})}
        self.connections.settings[self.alias] = self.connections.configure_settings({"default": database})["default"]
        self.client = default_client(**self.options)  # The backend uses this client.

    @contextlib.contextmanager
    def transaction(self):
        from django.db import transaction

        def execute(sql):
            return run_on_cursor(connection.connection if self.is_raw else connection, sql)

        connection = self.connections[self.alias]
        if not self.serves_requests:
            yield execute
            return
        connection.close_if_unusable_or_obsolete()  # The signals request_started and request_finished call this.
        try:
            with transaction.atomic(self.alias):
                yield execute
        finally:
            connection.close_if_unusable_or_obsolete()

    def end_thread(self):
        self.connections[self.alias].close()

    def abort(self):
        super().abort()
        if self.has_pool and not self.connections.settings[self.alias]["USER"]:
            self.connections[self.alias].pool.close(TIMEOUT)
