"""The answers of docs/MYSQL.md, as printed, on both sites."""

import pathlib
import re
import shutil
import time

import pymysql
import pytest

from manual import blocks_in, code_in, section_of
from sites import bystanders, follow, host, hosts, log_in_as_agent, on_sites, prefix, site  # noqa: F401
from tutorial_host import MYSQL

# ruff: noqa: F811

pytestmark = pytest.mark.vault

PAGE = "docs/MYSQL.md"
OBJECTS = """
CREATE FUNCTION tidy(t TEXT) RETURNS TEXT DETERMINISTIC RETURN TRIM(t);
CREATE TRIGGER tidy BEFORE INSERT ON notes FOR EACH ROW SET NEW.text = tidy(NEW.text);
CREATE VIEW tidied AS SELECT id, tidy(text) AS text FROM notes;
CREATE EVENT sweep ON SCHEDULE EVERY 1 DAY DISABLE DO DELETE FROM notes WHERE text = '';
"""


@pytest.fixture(autouse=True)
def no_objects_remain(host):
    yield
    host.database.sql("USE notes; DROP TRIGGER IF EXISTS tidy; DROP VIEW IF EXISTS tidied; DROP FUNCTION IF EXISTS tidy;"
                      "DROP EVENT IF EXISTS sweep; DROP TABLE IF EXISTS tags")


@pytest.fixture(autouse=True)
def json_format(host, monkeypatch):
    monkeypatch.setitem(host.reader.env, "VAULT_FORMAT", "json")


def migrate(host, sql):
    command = code_in(section_of(PAGE, "create views or triggers"), "runuser")
    return host.sh(command.replace("/opt/migrate", f"{MYSQL} <<'SQL'\n{sql}\nSQL"))


def definers(host):
    (query,) = blocks_in(section_of(PAGE, "Views, triggers and routines"))
    return set(re.findall(r"^(.*)@.*\tnotes$", host.sh(query), re.M))


def assert_trigger_works(host):
    done = host.query("INSERT INTO notes (text) VALUES (' new '); SELECT text FROM notes WHERE id = LAST_INSERT_ID()")
    assert done.stdout == "new\n", done.stderr


def test_grant_reaches_the_next_user(host, follow, bystanders):
    role, update = host.translate("database/roles/notes"), "UPDATE notes SET text = 1"
    before, old = host.vault.read(role)["data"], host.get("db")

    def assert_no_rotation_hides_the_refusal():
        assert host.get("db") == old

    assert "denied" in host.query(update).stderr
    follow(*blocks_in(section_of(PAGE, "another grant")), assert_no_rotation_hides_the_refusal)
    assert host.query(update).returncode == 0 and "denied" in host.query("DELETE FROM notes").stderr
    assert {key for key, value in host.vault.read(role)["data"].items() if value != before[key]} == {"creation_statements"}
    bystanders.assert_untouched()

    host.vault.write(role, {"creation_statements": before["creation_statements"]})
    host.database.sql("REVOKE UPDATE ON notes.notes FROM vault")
    host.sh("leasekeeper wait -strict db && leasekeeper rotate db && leasekeeper wait -strict db")


@on_sites("tutorial")
def test_grant_that_vault_lacks_leaves_a_user_behind(host):
    statements = "CREATE USER '{{name}}' IDENTIFIED BY '{{password}}'; GRANT DELETE ON notes.notes TO '{{name}}'"
    host.vault.write("database/config/notes", {"allowed_roles": "*"})
    host.vault.write("database/roles/deleter", {"db_name": "notes", "creation_statements": statements})
    assert "1142" in host.run("vault read database/creds/deleter").stderr
    assert len([user for user in host.users() if "-deleter-" in user]) == 1


@pytest.mark.mysql
def test_only_leftover_users_are_dropped(host, bystanders):
    """Vault names the users, and they are then made again with an earlier date."""
    answer, logins, mount = section_of(PAGE, "leftover"), {}, host.database_mount
    short, similar = host.role[:7] + "s", host.role[:5] + "-ro"
    host.vault.write(f"{mount}/config/notes", {"allowed_roles": "*"})
    for role in short, similar:
        host.vault.write(f"{mount}/roles/{role}", host.vault.read(f"{mount}/roles/{host.role}")["data"])
    agent, administrator = host.vault.with_token(log_in_as_agent(host)), host.vault
    for vault, role, hours in ((agent, host.role, 23), (agent, host.role, 25), (administrator, host.role, 26),
                               (administrator, short, 25), (administrator, similar, 25)):
        user, created = vault.read(f"{mount}/creds/{role}")["data"]["username"], int(time.time()) - hours * 3600
        host.database.sql(f"DROP USER '{user}'; SET timestamp = {created}; CREATE USER '{user}' IDENTIFIED BY 'x';"
                          "SET timestamp = DEFAULT")
        logins[role, hours] = {"username": user, "password": "x"}
    script = code_in(answer, "mysql -N")
    if host.database.kind == "mysql":
        script = re.sub("JSON_VALUE[^;]*", code_in(answer, "password_last"), script)
        script = script.replace("mysql.global_priv", code_in(answer, "mysql.user"))

    host.database.sql(host.sh(script))
    assert {key for key, login in logins.items() if not host.accepts(login)} == {(host.role, 25), (host.role, 26)}
    assert host.sh(script) == "" and host.accepts(host.get("db"))
    bystanders.assert_untouched()


@pytest.mark.mysql
def test_objects_of_a_migration_survive_rotations(host, follow, bystanders):
    host.add_static_role(follow)
    migrate(host, "CREATE TABLE tags (id INT);" + OBJECTS)
    assert definers(host) == {"migrate"}
    old = host.get("migrate")
    host.sh("vault write -f database/rotate-role/migrate && leasekeeper rotate migrate")
    host.rotate()
    assert not host.accepts(old)
    assert_trigger_works(host)
    assert "new" in migrate(host, "SELECT text FROM tidied") and "denied" in host.query("CREATE TABLE other (id INT)").stderr
    bystanders.assert_untouched()

    host.config.write_text(re.sub(r'secret "migrate".*\n', "", host.config.read_text()))
    host.reload()
    host.vault.call("DELETE", f"{host.database_mount}/static-roles/migrate")


@pytest.mark.mysql
@on_sites("tutorial")
def test_dumps_for_a_repair_change_every_definer_and_keep_the_rows(host):
    answer, creator = section_of(PAGE, "repair views"), "v-former-user"
    host.database.sql(f"CREATE USER '{creator}' IDENTIFIED BY 'x', heir; GRANT ALL ON notes.* TO '{creator}', heir")
    host.sh(f"DB_USER={creator} DB_PASSWORD=x {MYSQL} <<'SQL'{OBJECTS}INSERT INTO notes (text) VALUES ('kept');\nSQL")
    program = pathlib.Path(shutil.which(host.database.client_program)).with_name("mysqldump")
    options = code_in(answer, "--set-gtid") if host.database.kind == "mysql" else ""
    dumps = [code_in(answer, f"mysqldump --no-data {rest}").replace("mysqldump", f"{program} {options}").replace("VIEW...", "tidied")
             for rest in ("--no-create-info", "notes")]

    host.sh(f"{{ {'; '.join(dumps)}; }} | sed s/{creator}/heir/ >repair.sql && {code_in(answer, 'mysql --comments')} <repair.sql")
    assert definers(host) == {"heir"}
    host.database.sql(f"DROP USER '{creator}'")
    assert_trigger_works(host)
    assert host.query("SELECT COUNT(*) FROM notes WHERE text = 'kept'").stdout == "1\n"


@pytest.mark.mysql
def test_fixed_account_is_locked_and_dropping_it_breaks_its_trigger(host, bystanders):
    database, legacy = host.database, {"username": "legacy", "password": "fixed"}
    lock, drop = blocks_in(section_of(PAGE, "fixed password"))
    database.sql("CREATE USER legacy IDENTIFIED BY 'fixed'; GRANT ALL ON notes.* TO legacy")
    host.sh(f"DB_USER=legacy DB_PASSWORD=fixed {MYSQL} <<'SQL'{OBJECTS}SQL")
    with pymysql.connect(host="127.0.0.1", port=database.port, user="legacy", password="fixed") as forgotten:
        refused = host.run(lock.replace("mysql ", "mysql -ulegacy -pfixed ", 1))
        assert "1227" in refused.stderr
        forgotten.query("SELECT 1")
        host.sh(lock)
        with pytest.raises(pymysql.OperationalError):
            forgotten.query("SELECT 1")
    with pytest.raises(pymysql.OperationalError, match="locked"):
        host.accepts(legacy)
    assert_trigger_works(host)
    assert definers(host) == {"legacy"}

    host.sh(drop)
    assert not host.accepts(legacy) and host.sh("leasekeeper health") == "ok\n"
    assert "definer" in host.query("INSERT INTO notes (text) VALUES ('lost')").stderr
    bystanders.assert_untouched()
