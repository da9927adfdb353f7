"""A Celery task that stores a note, and its client. With Celery's defaults, a job that fails or is killed is not repeated."""

import fcntl
import os
from pathlib import Path

from celery import Celery
from notes import store

app = Celery(broker=f"redis://127.0.0.1:{os.environ['PORT']}")
app.conf.worker_concurrency = 2


@app.task
def job(body):
    if body == "long":
        Path("started").touch()
        with Path("gate").open() as gate:
            fcntl.flock(gate, fcntl.LOCK_EX)
    store(body)


def client():
    return lambda body: job.delay(body).id
