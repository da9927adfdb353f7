"""A WSGI application that stores the body of each request, and responds with its database user. GET /health reads a table."""

import os

import psycopg2

database = psycopg2.connect(os.environ["DATABASE_URL"])
database.autocommit = True


def application(request, start_response):
    with database.cursor() as cursor:
        if request["PATH_INFO"] == "/health":
            cursor.execute("SELECT session_user, EXISTS (SELECT FROM posts)")
        else:
            cursor.execute("SELECT post(%s)", [request["wsgi.input"].read().decode()])
        user = cursor.fetchone()[0]
    start_response("200 OK", [("Content-Length", str(len(user)))])
    return [user.encode()]
