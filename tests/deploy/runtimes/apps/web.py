"""A WSGI application that responds with its database user."""

import os


def application(_environment, respond):
    respond("200 OK", [])
    return [os.environ["DB_USER"].encode()]
