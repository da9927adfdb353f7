"""The answers of docs/RUNNING.md for a dump and for libpq. test_exec_recipes.py has the one for a configuration file."""

import os
import pathlib
import shlex
import shutil
import subprocess

import pytest

from cli import command
from daemons import base_env
from manual import code_of, replace_all
from postgresql import program
from postgresql_doc import localise
from servers import wait_until

pytestmark = pytest.mark.vault

PAGE = "docs/RUNNING.md"


def test_dump_has_a_user_of_its_own(mysql_pool):
    pool = mysql_pool
    block = replace_all(code_of(PAGE, 'secret "job"'), {"database/creds/notes": pool.path, "myapp": os.geteuid()})
    pool.start_agent(more=block)
    server_users = pool.users()
    pool.sql("INSERT INTO ledger (login) VALUES ('a row to dump')")
    dump = pathlib.Path(shutil.which(pool.server.client_program)).with_name("mysqldump")
    script = replace_all(code_of(PAGE, "leasekeeper exec -file 'CNF="), {
        "leasekeeper": shlex.join(command(pool.socket)), "mariadb-dump": dump, "db.example": pool.host, "3306": pool.port,
        "notes": pool.database})
    assert "a row to dump" in subprocess.check_output(["sh", "-c", script], env=base_env(), text=True, timeout=60)
    wait_until("the dump's user to be dropped", lambda: pool.users() == server_users)


def test_libpq_recovers_from_a_revocation_without_a_restart(pg_pool):
    """Without the page's `verify`, the next lookup would come long after the deadline of the wait."""
    block = localise(pg_pool, code_of(PAGE, '  file "/run/leasekeeper/out/pg_service.conf"'), myapp=os.getgid())
    pg_pool.start_agent(block.replace('grace  = "30s"', ""), grace="30s")
    psql = f"{program('psql')} -h {pg_pool.host} -p {pg_pool.port} -XwAtc 'SELECT session_user' {pg_pool.database}"
    script = localise(pg_pool, code_of(PAGE, "PGSERVICEFILE=")).replace("/opt/myapp", psql)

    def users():
        return set(subprocess.run(["/bin/sh", "-c", script], env={}, capture_output=True, text=True, check=False).stdout.split())

    (old,) = users()
    pg_pool.vault.write(f"sys/leases/revoke-prefix/{pg_pool.path}", {"sync": True})
    assert wait_until("a new user", lambda: users() - {old}, step=0.5) == pg_pool.users()
