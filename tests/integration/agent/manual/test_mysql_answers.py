"""The answers of docs/MYSQL.md, as printed. Each test follows Getting started afresh, with a role name of 20 characters."""

import os
import re
import shutil
import time

import pymysql
import pytest

from manual import blocks_in, code_in, section_of
from servers import wait_until
from tutorial_host import LONG_ROLE, MYSQL, new_host, prefix  # noqa: F401

pytestmark = pytest.mark.vault

PAGE = "docs/MYSQL.md"
REPAIR = section_of(PAGE, "repair views")
# The first view in alphabetical order depends on the last, which depends on the function.
# With a dropped definer, the server cannot show the view `sample`, so the first repair.sql is incomplete.
OBJECTS = """
CREATE FUNCTION tidy(t TEXT) RETURNS TEXT DETERMINISTIC RETURN /* both ends */ TRIM(t);
CREATE TRIGGER tidy BEFORE INSERT ON notes FOR EACH ROW SET /* no spaces */ NEW.text = tidy(NEW.text);
CREATE VIEW sample AS SELECT tidy(' a ') AS text;
CREATE VIEW tidied AS SELECT id, tidy(text) AS text FROM notes;
CREATE ALGORITHM=MERGE VIEW `all notes` AS SELECT id, text FROM tidied WHERE text != 'é\\t\\n\\\\' WITH CHECK OPTION;
CREATE EVENT sweep ON SCHEDULE EVERY 1 DAY DISABLE DO DELETE FROM notes WHERE text = '';
"""
DYNAMIC_ROLE = """
echo 'secret "migrate" { path = "database/creds/schema-changes"  grace = "1s"  allow { user = "myapp" } }' >>/etc/leasekeeper/agent.hcl
mysql -e 'GRANT ALL ON notes.* TO vault WITH GRANT OPTION'
vault write database/config/notes allowed_roles=notes,schema-changes
vault write database/roles/schema-changes db_name=notes default_ttl=10h max_ttl=72h \
    creation_statements="CREATE USER '{{name}}' IDENTIFIED BY '{{password}}'; GRANT ALL ON notes.* TO '{{name}}'" \
    revocation_statements="DROP USER IF EXISTS '{{name}}'"
"""


@pytest.fixture
def host(scratch, pair, prefix):  # noqa: F811
    with new_host(scratch, pair, prefix, LONG_ROLE) as host:
        yield host
    pair.mariadb.sql("SET GLOBAL automatic_sp_privileges = DEFAULT")


def migrate(host, sql):
    command = code_in(section_of(PAGE, "migrations their own"), "runuser")
    return host.sh(command.replace("/opt/migrate", f"{MYSQL} <<'SQL'\n{sql}\nSQL"))


def definers(host):
    (query,) = blocks_in(section_of(PAGE, "Views, triggers and routines"))
    return set(re.findall(r"^(.*)@.*\tnotes$", host.sh(query), re.M))


def repair_steps(host):
    """Return the commands that generate and apply the repair, with this server's mysqldump."""
    generate, apply = blocks_in(REPAIR)
    dump = os.path.join(os.path.dirname(shutil.which(host.database.client_program)), "mysqldump")
    if host.database.kind == "mysql":
        dump += " " + code_in(REPAIR, "--set-gtid")
    return generate.replace("mysqldump", dump), apply


def assert_trigger_works(host):
    done = host.query("INSERT INTO notes (text) VALUES (' new '); SELECT text FROM notes WHERE id = LAST_INSERT_ID()")
    assert done.stdout == "new\n", done.stderr


def assert_objects_survive_rotations(host):
    password = host.sh("leasekeeper get migrate password")
    host.sh("vault write -f database/rotate-role/migrate; leasekeeper rotate migrate; vault lease revoke -sync -prefix database/")
    host.sh("leasekeeper rotate db")
    host.rotate()
    assert host.sh("leasekeeper get migrate password") != password
    assert_trigger_works(host)
    assert "new" in migrate(host, "SELECT text FROM `all notes`")


def test_grant_needs_vaults_privilege_and_a_rotation(host):
    def other_settings():
        return host.sh("vault read -format=json database/roles/notes | jq '.data | del(.creation_statements)'")

    before, users, update = other_settings(), host.users(), "UPDATE notes SET text = 1"
    (answer,) = blocks_in(section_of(PAGE, "another grant"))
    grant, change, rotate = re.fullmatch(r"(mysql.*?\n)(vault.*?\n)(leasekeeper.*)", answer, re.S).groups()
    host.sh(change)
    assert "1142" in host.reader.run(f"vault read database/creds/{host.role}").stderr
    assert len(host.users() - users) == 1

    host.sh(grant + change)
    assert "denied" in host.query(update).stderr
    host.sh(rotate)
    assert host.query(update).returncode == 0 and other_settings() == before
    host.rotate()
    assert host.query(update).returncode == 0 and "denied" in host.query("DELETE FROM notes").stderr


@pytest.mark.mysql
def test_only_leftover_users_are_dropped(host):
    """Vault names the users, and they are then made again with an earlier date."""
    answer, logins = section_of(PAGE, "leftover"), {}
    host.sh("vault write database/config/notes allowed_roles=notes,billing,billing-ro")
    for role in ("billing", "billing-ro"):
        host.sh(f"vault read -format=json -field=data database/roles/notes | vault write database/roles/{role} -")
    host.sh("""echo 'path "database/creds/*" { capabilities = ["read"] }' | vault policy write notes -""")
    token = host.sh("vault write -field=token auth/approle/login role_id=@etc/role-id secret_id=@secret-id")
    for role, hours in ((LONG_ROLE, 23), (LONG_ROLE, 25), ("billing", 25), ("billing-ro", 25)):
        user = host.sh(f"VAULT_TOKEN={token} vault read -field=username database/creds/{role}")
        created = int(time.time()) - hours * 3600
        host.sh(f"""mysql -e "DROP USER '{user}'; SET timestamp = {created}; CREATE USER '{user}' IDENTIFIED BY 'x'" """)
        logins[role, hours] = {"username": user, "password": "x"}
    script = code_in(answer, "mysql -N")
    if host.database.kind == "mysql":
        script = re.sub("JSON_VALUE[^;]*", code_in(answer, "password_last"), script)
        script = script.replace("mysql.global_priv", code_in(answer, "mysql.user"))

    def refused_after(script):
        host.database.sql(host.sh(script))
        return {key for key, login in logins.items() if not host.accepts(login)}

    assert refused_after(script) == {(LONG_ROLE, 25)}
    assert refused_after(script.replace("'notes'", "'billing'")) == {(LONG_ROLE, 25), ("billing", 25)}
    assert host.accepts(host.get("db"))


@pytest.mark.mysql
def test_objects_of_a_migration_survive_rotations(host):
    host.add_static_role()
    migrate(host, "CREATE TABLE tags (id INT);" + OBJECTS)
    assert_objects_survive_rotations(host)
    assert "denied" in host.query("CREATE TABLE other (id INT)").stderr


@pytest.mark.slow
@pytest.mark.mysql
@pytest.mark.parametrize("creator", ["current", "dropped"])
def test_objects_of_a_dynamic_user_are_repaired(host, creator):
    database = host.database

    def definitions():
        objects = ("FUNCTION tidy", "VIEW sample", "VIEW tidied", "VIEW `all notes`", "EVENT sweep", "VIEW permanent")
        return [host.sh(f"mysql --default-character-set=utf8mb4 -Ne 'SHOW CREATE {name}' notes") for name in objects]

    host.sh(DYNAMIC_ROLE)
    host.reload()
    done = host.query(OBJECTS + "INSERT INTO notes (text) VALUES ('old')", "migrate")
    assert done.returncode == 0, done.stderr
    host.sh("mysql --default-character-set=utf8mb4 -e 'CREATE VIEW permanent AS SELECT id FROM notes' notes")
    dynamic, before = host.get("migrate")["username"], definitions()
    assert definers(host) == {dynamic, "reader"}
    if creator == "dropped":
        if database.kind == "mysql":
            database.sql("GRANT ALLOW_NONEXISTENT_DEFINER ON *.* TO vault")  # Otherwise MySQL 8.4 refuses to drop a definer.
        host.sh("vault lease revoke -sync -prefix database/creds/schema-changes; leasekeeper rotate migrate")
        assert "definer" in host.query("INSERT INTO notes (text) VALUES ('lost')").stderr

    generate, apply = repair_steps(host)
    database.sql("GRANT EXECUTE ON FUNCTION notes.tidy TO reader")
    # An administrator who may drop an object, but not name another definer, loses the trigger until the next attempt.
    database.sql("CREATE USER limited; GRANT ALL ON notes.* TO limited")
    errors = host.reader.run(generate).stderr
    assert "ERROR 1227" in host.reader.run(apply.rstrip() + " -ulimited --password=").stderr
    assert not database.sql("SHOW TRIGGERS FROM notes")
    assert "repair.sql" in host.reader.run(generate).stderr
    if creator == "dropped":
        assert re.search(f"1449.*{dynamic}", errors)
        database.sql(code_in(REPAIR, "CREATE USER").replace("NAME", dynamic))
        host.sh(f"{apply}rm repair.sql\n{generate}")
    host.sh(apply)
    assert definers(host) == {"migrate", "reader"}
    assert "GRANT EXECUTE ON FUNCTION" in host.sh("mysql -Ne 'SHOW GRANTS FOR reader'")
    if creator == "dropped":
        database.sql(f"DROP USER '{dynamic}'")
    host.sh("vault delete database/roles/schema-changes")
    host.add_static_role()
    wait_until("the dynamic user to be dropped", lambda: not database.users("schema-cha"))
    assert_objects_survive_rotations(host)
    assert definitions() == [text.replace(dynamic, "migrate") for text in before]
    assert host.query("SELECT text FROM notes ORDER BY id").stdout == "old\nnew\n"


@pytest.mark.slow
@pytest.mark.mysql
def test_fixed_account_is_dropped_and_its_objects_outlast_a_scheduled_rotation(host):
    database, legacy = host.database, {"username": "legacy", "password": "fixed"}
    lock, drop = blocks_in(section_of(PAGE, "fixed password"))
    create = "CREATE USER legacy IDENTIFIED BY 'fixed'; GRANT ALL ON notes.* TO legacy"
    database.sql(create)
    host.sh(f"DB_USER=legacy DB_PASSWORD=fixed {MYSQL} <<'SQL'{OBJECTS}SQL")
    with pymysql.connect(host="127.0.0.1", port=database.port, user="legacy", password="fixed") as forgotten:
        host.sh(lock)
        with pytest.raises(pymysql.OperationalError):
            forgotten.query("SELECT 1")
    with pytest.raises(pymysql.OperationalError, match="locked"):
        host.accepts(legacy)
    assert_trigger_works(host)

    host.sh(drop)  # This is too early.
    assert "definer" in host.query("INSERT INTO notes (text) VALUES ('lost')").stderr and host.sh("leasekeeper health") == "ok\n"
    database.sql(create)

    host.sh(lock)
    assert definers(host) == {"legacy"}
    generate, apply = repair_steps(host)
    host.sh(re.sub("^old=.*", "old=legacy", generate) + apply)
    assert definers(host) == {"migrate"}
    host.sh(drop)
    host.await_scheduled_rotation()
    assert_trigger_works(host)
    assert not host.accepts(legacy) and "new" in host.sh("mysql -Ne 'SELECT text FROM `all notes`' notes")
