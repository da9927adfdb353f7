"""A WSGI application that patches the standard library first, as gevent advises. It responds with its database user."""

from gevent import monkey

monkey.patch_all()

import os

import sqlalchemy

import leasekeeper.sqlalchemy

engine = sqlalchemy.create_engine(os.environ["DATABASE_URL"])
leasekeeper.sqlalchemy.manage(engine, "db", client=leasekeeper.Client(timeout=60))
if os.environ.get("CONNECT_EARLY"):
    engine.connect().close()


def app(environ, start_response):
    with engine.connect() as connection:
        user = connection.scalar(sqlalchemy.text("SELECT session_user"))
    start_response("200 OK", [])
    return [user.encode()]
