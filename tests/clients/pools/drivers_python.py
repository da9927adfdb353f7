"""The Python library's drivers. They all run python/main.py."""

import subprocess

from driver import TOP, Driver

PINNED = str(TOP / "build/python/bin/python")
DEBIAN = "/usr/bin/python3"  # It has SQLAlchemy 1.4 on Debian 12.
POSTGRESQL, MYSQL = ("postgresql",), ("mysql",)
GEVENT = {"script": "gevent_main.py", "only_in": "test_dropped_connections"}


def build() -> None:
    if subprocess.run([PINNED, "-c", "import django, psycopg_pool"], check=False).returncode:
        raise RuntimeError("build/python is out of date; run: make deps")


def python(name, servers, *arguments, interpreter=PINNED, script="main.py", **traits):
    command = [interpreter, "-B", str(TOP / "tests/clients/pools/python" / script), *arguments]
    return Driver(name=name, servers=servers, command=command,
                  env={"PYTHONPATH": str(TOP / "common/client/python")}, **traits)


def sqlalchemy(name, servers, *arguments, **traits):
    return python(f"sqlalchemy-{name}", servers, "sqlalchemy", *arguments, has_get=True, overrides_url=True, **traits)


DRIVERS = [
    sqlalchemy("pymysql", MYSQL, "mysql+pymysql", ci=MYSQL),
    sqlalchemy("aiomysql", MYSQL, "mysql+aiomysql"),
    sqlalchemy("debian", MYSQL, "mysql+mysqldb", interpreter=DEBIAN),
    sqlalchemy("psycopg", POSTGRESQL, "postgresql+psycopg"),
    sqlalchemy("psycopg-async", POSTGRESQL, "postgresql+psycopg_async"),
    sqlalchemy("psycopg2", POSTGRESQL, "postgresql+psycopg2"),
    sqlalchemy("asyncpg", POSTGRESQL, "postgresql+asyncpg"),
    sqlalchemy("loops", POSTGRESQL, "postgresql+asyncpg", "loops"),
    python("psycopg-pool", POSTGRESQL, "psycopg", has_get=True),
    python("psycopg-pool-async", POSTGRESQL, "psycopg", "async", has_get=True, ci=POSTGRESQL),
    python("django-pool", POSTGRESQL, "django", "pool"),
    python("django-persistent", POSTGRESQL + MYSQL, "django", closes_idle=False, ci=MYSQL),
    sqlalchemy("gevent", POSTGRESQL, "postgresql+psycopg2", **GEVENT),
    python("django-gevent", POSTGRESQL, "django", closes_idle=False, **GEVENT),
]
