"""The application that a reader brings to the recipes: WSGI for gunicorn, ASGI for uvicorn, and a task for Celery.

Each server stores a request's query string and its own database user in a note. For /job, the worker stores the note.
"""

import os
import sys
from pathlib import Path

import pymysql
from celery import Celery

app = Celery("app", broker="redis+socket:///run/broker/socket")
app.conf.worker_concurrency = 1
USER = os.environ["DB_USER"]


def query(statement, *values):
    # "A unit for a server" passes only the credentials, so the application has its own setting for the address.
    host, port = Path("database-address").read_text().split()
    with pymysql.connect(host=os.environ.get("DB_HOST", host), port=int(os.environ.get("DB_PORT", port)), database="notes",
                         user=USER, password=os.environ["DB_PASSWORD"], autocommit=True) as db:
        db.cursor().execute(statement, values)


@app.task
def store(source, text):
    query("INSERT INTO notes (text) VALUES (%s)", f"{source} {text} {USER}")


def application(environ, start_response):
    if environ["PATH_INFO"] == "/health":
        query("SELECT 1 FROM notes LIMIT 0")
    elif environ["PATH_INFO"] == "/job":
        store.delay("job", environ["QUERY_STRING"])
    else:
        store("http", environ["QUERY_STRING"])
    start_response("200 OK", [])
    return []


async def asgi(scope, _receive, send):
    if scope["type"] == "http":
        store("https", scope["query_string"].decode())
        await send({"type": "http.response.start", "status": 200, "headers": []})
        await send({"type": "http.response.body"})


# The recipes for uvicorn and for Celery both expect the name app.
if Path(sys.argv[0]).name == "uvicorn":
    app = asgi
