"""An unmodified program that takes its database login from the environment, and prints its user every second."""

import os
import time

from sqlalchemy import create_engine, text
from sqlalchemy.engine import URL

engine = create_engine(URL.create("mysql+pymysql", os.environ["DB_USER"], os.environ["DB_PASSWORD"],
                                  os.environ["DB_HOST"], int(os.environ["DB_PORT"]), os.environ["DB_NAME"]))
while True:
    with engine.connect() as db:
        user, notes = db.execute(text("SELECT CURRENT_USER(), COUNT(*) FROM notes")).one()
        print(f"{user} counts {notes} notes", flush=True)
    time.sleep(1)
