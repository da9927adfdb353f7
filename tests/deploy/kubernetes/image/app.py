"""A WSGI application that logs in to the database for each request, and responds with its user."""

import os
from collections.abc import Callable

import pymysql


def current_user() -> str:
    with pymysql.connect(host=os.environ["DB_HOST"], port=int(os.environ["DB_PORT"]), user=os.environ["DB_USER"],
                         password=os.environ["DB_PASSWORD"], ssl={"check_hostname": False}) as connection:
        cursor = connection.cursor()
        cursor.execute("SELECT SUBSTRING_INDEX(CURRENT_USER(), '@', 1)")
        return cursor.fetchone()[0]


def app(_environ: dict, start_response: Callable) -> list[bytes]:
    user = current_user().encode()
    start_response("200 OK", [("Content-Length", str(len(user)))])
    return [user]
