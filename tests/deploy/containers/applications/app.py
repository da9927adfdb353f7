"""A WSGI application that logs in to the database for each request, stores the request's body, and responds with its user."""

import os

import pymysql


def execute(statement, *values):
    with pymysql.connect(host="db", user=os.environ["DB_USER"], password=os.environ["DB_PASSWORD"], database="myapp",
                         autocommit=True) as connection:
        return connection.cursor().execute(statement, values)


def app(environ, start_response):
    if environ["PATH_INFO"] == "/health":
        execute("SELECT 1 FROM posts LIMIT 1")
    else:
        execute("INSERT INTO posts VALUES (%s)", environ["wsgi.input"].read())
    start_response("200 OK", [])
    return [os.environ["DB_USER"].encode()]
