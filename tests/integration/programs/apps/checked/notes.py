"""Stores notes. A thread logs in at its first note, so a program starts even if its user is broken."""

import importlib
import os
import threading

driver = importlib.import_module(os.environ["DB_DRIVER"])
local = threading.local()


def store(body):
    """Store a note, and return the database user."""
    user = os.environ["DB_USER"]
    if not hasattr(local, "database"):
        local.database = driver.connect(host=os.environ["DB_HOST"], port=int(os.environ["DB_PORT"]), database=os.environ["DB_NAME"],
                                        user=user, password=os.environ["DB_PASSWORD"])
    with local.database.cursor() as cursor:
        cursor.execute("INSERT INTO notes (body, login) VALUES (%s, %s)", [body, user])
    local.database.commit()
    return user
