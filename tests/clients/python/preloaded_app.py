"""A WSGI application for gunicorn --preload, on the pool that $KIND names. It responds with its process ID and database user.

With SQLAlchemy and Django, the master runs a query before it forks. Each kind then does what CLIENTS.md requires.
"""

import os

QUERY = "SELECT session_user"

if os.environ["KIND"] == "sqlalchemy":
    import sqlalchemy

    import leasekeeper.sqlalchemy

    engine = sqlalchemy.create_engine(os.environ["DATABASE_URL"])
    leasekeeper.sqlalchemy.manage(engine, "db", client=leasekeeper.Client(timeout=60))

    def user():
        with engine.connect() as connection:
            return connection.scalar(sqlalchemy.text(QUERY))

    user()
elif os.environ["KIND"] == "psycopg_pool":
    import psycopg_pool

    import leasekeeper.psycopg

    pool = psycopg_pool.ConnectionPool(os.environ["DATABASE_URL"].replace("+psycopg", ""), open=False, min_size=1, timeout=60)
    leasekeeper.psycopg.manage(pool, "db", client=leasekeeper.Client(timeout=60))

    def user():
        pool.open()  # Only the first call in each worker has an effect.
        with pool.connection() as connection:
            return connection.execute(QUERY).fetchone()[0]
else:
    import django
    from django import db

    def user():
        db.close_old_connections()  # Django does this before and after each request.
        with db.connection.cursor() as cursor:
            cursor.execute(QUERY)
            (name,) = cursor.fetchone()
        db.close_old_connections()
        return name

    django.setup()
    user()
    db.connections.close_all()
    db.connection.close_pool()


def app(environ, start_response):
    body = f"{os.getpid()} {user()}"
    start_response("200 OK", [])
    return [body.encode()]
