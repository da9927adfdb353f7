"""A Celery worker that sends tasks to itself: one long transaction, and then short ones. Each runs $INSERT."""

import os
import threading
import time

import celery
from django.db import connection, transaction

from notes import pause

app = celery.Celery(broker="memory://", broker_transport_options={"polling_interval": 0.05})
app.conf.worker_proc_alive_timeout = 120


@app.task
def insert(is_long=False):
    with transaction.atomic(), connection.cursor() as cursor:
        cursor.execute(os.environ["INSERT"])
        if is_long:
            pause()
            cursor.execute("INSERT INTO ledger (login) VALUES ('long')")


@celery.signals.worker_ready.connect
def start_sending(**_):
    def send():
        insert.delay(is_long=True)
        while True:
            insert.delay()
            time.sleep(0.3)

    threading.Thread(target=send, daemon=True).start()
