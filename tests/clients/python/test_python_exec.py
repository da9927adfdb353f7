"""Unmodified Django under leasekeeper exec: a migration is a job, and runs once."""

from cli import command
from python_support import PINNED, environment, start_rotation, wait_for_users, wait_until_kept
from servers import Process

SETTINGS = """import os
from settings import *
DATABASES["default"].update(ENGINE="django.db.backends.postgresql", USER=os.environ["USERNAME"], PASSWORD=os.environ["PASSWORD"])
"""


def test_migration_runs_once_through_a_rotation(pg_pool):
    (old,) = pg_pool.start_agent(grace="1m").users()
    directory = pg_pool.agent.dir
    (directory / "plain_settings.py").write_text(SETTINGS)
    words = command(pg_pool.socket, "exec", "-env-all", "db", "--", "env", f"--chdir={directory}", PINNED, "-m", "django", "migrate",
                    "--settings=plain_settings")
    job, marker = Process("exec", words, str(directory / "exec.log"), environment(pg_pool, "psycopg")), directory / "paused"
    try:
        job.wait_for("the migration to pause", marker.exists, 120)
        new = start_rotation(pg_pool)
        wait_until_kept(pg_pool)
        assert old in pg_pool.connected_users()
        marker.unlink()
        assert (job.popen.wait(120), job.log_text().count("Applying notes.0001")) == (0, 1), job.log_text()
    finally:
        job.stop()
    assert pg_pool.sql("SELECT COUNT(title) FROM notes_note") == [["0"]]
    wait_for_users(pg_pool, new)
