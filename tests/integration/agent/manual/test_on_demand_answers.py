"""The answers on migrations, backups and sessions, as printed: on MariaDB or MySQL, and on PostgreSQL."""

import gzip
import os
import re
import subprocess

import pymysql
import pytest

import plain_shell
from daemons import base_env, bin_dir
from manual import blocks_in, replace_all, section_of
from operating import code
from postgresql import program
from postgresql_doc import localise
from servers import wait_until
from sites import bystanders, follow, host, hosts, prefix, site  # noqa: F401
from tutorial_host import MYSQL

# ruff: noqa: F811

pytestmark = pytest.mark.vault

SECRET = code("give a migration", 'secret "admin"')


def add_role(host, follow):
    procedure = blocks_in(section_of("docs/CONTAINERS.md", "The database role"))[0].split("<<EOF &&\n")[1].split("DELIMITER ;")[0]
    host.sh(f"mysql <<'SQL'\n{procedure}SQL")
    follow(code("role for migrations", "mysql -e"))
    host.config.write_text(re.sub(r'secret "admin".*\n', "", host.config.read_text()))
    host.add(SECRET.replace('"deploy"', '"myapp"'))
    host.reload()


@pytest.mark.mysql
def test_mysql_tables_outlive_their_creator_and_its_sessions_do_not(host, follow, bystanders):
    def migrate(sql):
        _, command, _ = code("give a migration", "usermod").splitlines()
        return host.run(replace_all(command, {"runuser -u deploy -- ": "", "/opt/migrate &&": f"{MYSQL} <<'SQL'\n{sql}\nSQL"}))

    add_role(host, follow)
    before = host.users()
    for sql in ("CREATE TABLE tags (id INT); INSERT INTO tags VALUES (7)", "ALTER TABLE tags ADD name TEXT"):
        assert migrate(sql).returncode == 0
        wait_until("the user to be dropped", lambda: host.users() == before)
    for sql in ("CREATE VIEW v AS SELECT 1", "CREATE TRIGGER t BEFORE INSERT ON tags FOR EACH ROW SET NEW.id = 1"):
        assert "denied" in migrate(sql).stderr

    def run_client(name, arguments):
        """The account deploy has no ~/.my.cnf, unlike this host's administrator."""
        options = code("run a backup", "-file "), code("run a backup", "--defaults")
        return host.sh(f'HOME=/ leasekeeper exec {options[0]} -- {name} {options[1]} -h "$DB_HOST" -P "$DB_PORT" {arguments}')

    assert run_client("mysql", "-Ne 'SELECT CURRENT_USER()'").startswith("v-")
    if host.database.kind == "mariadb":
        assert "(7,NULL)" in run_client("mysqldump", "notes")
    assert migrate("SELECT id FROM tags; DROP TABLE tags").stdout == "7\n"

    holder = "exec leasekeeper exec -env-all DB_=admin -- sh -c 'echo \"login $DB_USERNAME $DB_PASSWORD\"; exec sleep 600'"
    with host.background(holder) as job:
        user, password = job.wait_for("the login", lambda: re.search(r"login (\S+) (\S+)\n", job.log_text())).groups()
        session = pymysql.connect(host="127.0.0.1", port=host.database.port, user=user, password=password, database="notes")
    sessions = f"SELECT 1 FROM information_schema.PROCESSLIST WHERE USER = '{user}'"
    wait_until("the session to end", lambda: not host.database.sql(sessions))
    with pytest.raises(pymysql.OperationalError):
        session.query("SELECT 1")
    assert host.user()
    bystanders.assert_untouched()


def test_postgresql_objects_outlive_their_creator_and_a_failed_dump_keeps_the_backup(pg_pool, tmp_path):
    def run(script, sql=""):
        path = os.pathsep.join([bin_dir(), os.path.dirname(program("psql")), "/usr/bin", "/bin"])
        env = {**base_env(), "PATH": path, "LEASEKEEPER_SOCKET": pg_pool.socket}
        done = subprocess.run(plain_shell.arguments(localise(pg_pool, script), ":"), input=sql, env=env, cwd=tmp_path,
                              capture_output=True, text=True, check=False, timeout=120)
        wait_until("the user to be dropped", lambda: pg_pool.snapshot() == (set(), set()))
        return done

    secret = replace_all(SECRET, {"database/creds/admin": pg_pool.path, '"deploy"': '"@UID"'})
    pg_pool.agent.configure(f'listener "unix" {{ address = "@/agent.sock" }}\n{secret}').start()
    backup, session = blocks_in(section_of("docs/OPERATING.md", "run a backup"))
    done = run(session, """
        CREATE TABLE tags (name text);
        CREATE VIEW names AS SELECT name FROM tags;
        CREATE FUNCTION tidy() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.name = trim(NEW.name); RETURN NEW; END';
        CREATE TRIGGER tidy BEFORE INSERT ON tags FOR EACH ROW EXECUTE FUNCTION tidy();""")
    assert (done.returncode, done.stderr) == (0, "")
    assert "[kept]" in run(session, "INSERT INTO tags VALUES (' kept '); SELECT '[' || name || ']' FROM names;").stdout

    assert run(backup).returncode == 0
    (dump,) = tmp_path.glob("*.gz")
    good = dump.read_bytes()
    assert dump.stat().st_mode & 0o777 == 0o600
    assert b"CREATE TRIGGER tidy" in gzip.decompress(good) and b"\nkept\n" in gzip.decompress(good)
    assert run(backup.replace("-p 5432", "-p 5432 --table=absent")).returncode == 1
    assert dump.read_bytes() == good
