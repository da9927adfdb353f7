"""leasekeeper exec -keep with the real pg_dump, on a role whose revocation ends its sessions."""

import contextlib
import os
import select
import subprocess

import pytest

from daemons import base_env, bin_dir
from postgresql import program
from python_support import allow, start_rotation, wait_for_users, wait_until, wait_until_kept

ROWS = 2000


@contextlib.contextmanager
def dumping(pool):
    """Start pg_dump. It blocks in the first of two tables until the test reads its output. Yield the process and its log."""
    pool.sql(f"""SET ROLE {pool.database}_owner;
                 CREATE TABLE bulk AS SELECT repeat('x', 1000) FROM generate_series(1, {ROWS});
                 INSERT INTO ledger (login) VALUES ('the last row')""")
    command = [os.path.join(bin_dir(), "leasekeeper"), "-socket", pool.socket, "exec", "-keep", "-env", "PGUSER=db.username",
               "-env", "PGPASSWORD=db.password", "--", "pg_dump", "-w", "-h", pool.host, "-p", str(pool.port), pool.database]
    log, env = pool.agent.dir / "exec.log", {**base_env(), "PATH": str(program("pg_dump").parent)}
    with log.open("w") as stderr, subprocess.Popen(command, env=env, stdout=subprocess.PIPE, stderr=stderr, text=True) as job:
        try:
            yield job, log
        finally:
            job.terminate()
            print(log.read_text())


def wait_for_output(job):
    readable = select.poll()
    readable.register(job.stdout, select.POLLIN)
    assert readable.poll(60_000) and job.poll() is None


def assert_completes(job):
    dump = job.communicate(timeout=60)[0]
    assert (job.returncode, dump.count("x" * 1000), dump.count("the last row")) == (0, ROWS, 1)


@pytest.mark.slow
@pytest.mark.ci
def test_dump_survives_rotations_and_an_agent_restart(pg_pool):
    (old,) = pg_pool.start_agent(grace="10s").users()
    with dumping(pg_pool) as (job, _):
        wait_for_output(job)
        start_rotation(pg_pool)
        wait_until_kept(pg_pool)
        pg_pool.restart_agent()
        wait_until_kept(pg_pool)
        newest = start_rotation(pg_pool)
        wait_for_users(pg_pool, old, newest)  # The second user is dropped after a whole grace period.
        assert_completes(job)
    wait_until("the grace period to end", lambda: pg_pool.users() == {newest})


@pytest.mark.slow
def test_dump_loses_its_user_at_keep_limit(pg_pool):
    pg_pool.start_agent('keep_limit = "2s"', grace="1s")
    with dumping(pg_pool) as (job, log):
        wait_for_output(job)
        wait_for_users(pg_pool, start_rotation(pg_pool))
        pg_pool.agent.wait_log("/exec-pg_dump-")
        wait_until("exec to report the refusal", lambda: "keep_limit has passed" in log.read_text())
        assert "the last row" not in job.communicate(timeout=60)[0]
        assert job.returncode == 1


@pytest.mark.slow
def test_waiting_job_prints_the_error_from_vault(pg_pool):
    pg_pool.vault.call("PUT", f"sys/policies/acl/{pg_pool.mount}", {"policy": 'path "sys/leases/*" { capabilities = ["update"] }\n'})
    pg_pool.start_agent("required = false")
    with dumping(pg_pool) as (job, log):
        wait_until("the cause", lambda: "permission denied" in log.read_text().partition("waiting to start pg_dump")[2])
        allow(pg_pool, pg_pool.path, "read")
        pg_pool.restart_agent()
        assert_completes(job)
