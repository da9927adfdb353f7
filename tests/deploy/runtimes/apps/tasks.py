"""A Celery task, and an Alembic migration. Each notes its database user, and lasts until the file "go" exists."""

import os
import sys
import time
from pathlib import Path

WORK = Path("/srv")


def note(event):
    with (WORK / "steps").open("a") as steps:
        print(event, os.environ["DB_USER"], file=steps)


def work():
    note("begun")
    while not (WORK / "go").exists():
        time.sleep(0.1)
    note("finished")


def queue():
    from celery import Celery  # noqa: PLC0415  # The migration does without it.

    app = Celery(broker="filesystem://")
    app.conf.broker_transport_options = dict.fromkeys(("data_folder_in", "data_folder_out", "control_folder"), "/tmp")
    return app, app.task(name="work")(work)


def migrate():
    from alembic.migration import MigrationContext  # noqa: PLC0415
    from alembic.operations import Operations  # noqa: PLC0415
    from sqlalchemy import Column, Integer, create_engine  # noqa: PLC0415

    with create_engine("sqlite:////tmp/notes.db").begin() as connection:
        Operations(MigrationContext.configure(connection)).create_table("notes", Column("id", Integer))
        work()


if sys.argv[1] == "migrate":
    migrate()
elif sys.argv[1] == "enqueue":
    queue()[1].delay()
else:
    queue()[0].worker_main(["worker", "--concurrency=1", "--without-mingle", "--without-gossip", "--without-heartbeat"])
