"""The answers of docs/OPERATING.md that add or replace a role, a mount or the login. Each test follows Getting started afresh."""

import itertools
import os
import pathlib
import re
import shutil
import time

import pytest

from manual import code_of, replace_all, tutorial_steps
from operating import code
from servers import TOP, wait_until
from tutorial_reader import install_into, new_reader

pytestmark = pytest.mark.vault

NUMBERS = itertools.count()
MYSQL = """sh -c 'MYSQL_PWD=$DB_PASSWORD mysql --no-defaults --comments --default-character-set=utf8mb4 \
    -h "$DB_HOST" -P "$DB_PORT" -u "$DB_USER" -N notes'"""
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
# The manual of 1.1.0 recommended this role.
DYNAMIC_ROLE = """
echo 'secret "migrate" { path = "database/creds/migrate"  grace = "1s"  allow { user = "myapp" } }' >>/etc/leasekeeper/agent.hcl
mysql -e 'GRANT ALL ON notes.* TO vault WITH GRANT OPTION'
vault write database/config/notes allowed_roles=notes,migrate
vault write database/roles/migrate db_name=notes default_ttl=10h max_ttl=72h \
    creation_statements="CREATE USER '{{name}}' IDENTIFIED BY '{{password}}'; GRANT ALL ON notes.* TO '{{name}}'" \
    revocation_statements="DROP USER IF EXISTS '{{name}}'"
"""


class Host:
    """The result of Getting started, with one account. tests/deploy runs the answer on migrations with separate accounts."""

    def __init__(self, reader, database):
        self.reader, self.database, self.config = reader, database, reader.home / "etc/agent.hcl"

    def sh(self, script):
        """Run a script, which may end with a restart of the agent, and return its output."""
        script, restart, _ = self.reader.localize(script).partition("systemctl restart leasekeeperd")
        done = self.reader.run(script + ("true" if restart else ""))
        assert done.returncode == 0, f"{script}\n{done.stdout}{done.stderr}"
        if restart:
            self.reader.systemctl("leasekeeperd")
        return done.stdout

    def edit(self, old, new):
        assert old in self.config.read_text()
        self.config.write_text(self.config.read_text().replace(old, self.reader.localize(new)))

    def reload(self):
        self.sh(code("another path", "leasekeeperd policy"))

    def query(self, sql, secret="db"):
        variables = f"-env DB_USER={secret}.username -env DB_PASSWORD={secret}.password"
        return self.reader.run(f"leasekeeper exec {variables} -- {MYSQL} <<'SQL'\n{sql}\nSQL")

    def user(self):
        """Return the user as which the application can read its table."""
        done = self.query("SELECT USER(), COUNT(*) FROM notes")
        assert done.returncode == 0, done.stderr
        return done.stdout.partition("@")[0]

    def users(self):
        return {user for (user,) in self.database.sql("SELECT User FROM mysql.user")}

    def rotate(self):
        """Rotate the application's user, and check the application until the old user is gone."""
        old = self.user()
        self.sh("leasekeeper rotate db")
        wait_until("the old user to be dropped", lambda: self.user() != old and old not in self.users())
        assert self.user() != old and self.sh("leasekeeper health") == "ok\n"


@pytest.fixture(scope="module")
def prefix(tmp_path_factory):
    return install_into(tmp_path_factory.mktemp("prefix"))


@pytest.fixture
def host(scratch, pair, prefix):
    page = pathlib.Path(TOP, "docs/GETTING-STARTED.md").read_text()
    with new_reader(scratch, pair, prefix, f"manual-roles{next(NUMBERS)}") as reader:
        host = Host(reader, pair.mariadb)
        before = host.users()
        host.sh('printf %s "$VAULT_TOKEN" | vault login -no-print -')
        del reader.env["VAULT_TOKEN"]
        reader.follow(tutorial_steps(page.replace("  allow {", '  grace = "1s"\n  mint_burst = 100\n  allow {')))
        pair.mariadb.sql("SET GLOBAL log_bin_trust_function_creators = 1")  # With a binary log, a trigger otherwise needs SUPER.
        yield host
    pair.mariadb.sql("SET GLOBAL log_bin_trust_function_creators = DEFAULT")
    for user in host.users() - before:
        pair.mariadb.sql(f"DROP USER '{user}'")


def add_static_role(host, setup):
    blocks = replace_all(code("migrations their own", "secret"), {'= "migrate"': '= "myapp"', "allow {": 'grace = "1s"  allow {'})
    host.config.write_text(re.sub(r'secret "migrate".*\n', "", host.config.read_text()) + host.reader.localize(blocks))
    host.sh(setup)


def migrate(host, sql):
    return host.sh(code("migrations their own", "runuser").replace("/opt/migrate", f"{MYSQL} <<'SQL'\n{sql}\nSQL"))


def assert_objects_survive_rotations(host):
    password = host.sh("leasekeeper get migrate password")
    host.sh("vault write -f database/rotate-role/migrate; leasekeeper rotate migrate; vault lease revoke -sync -prefix database/")
    host.sh("leasekeeper rotate db")
    host.rotate()
    assert host.sh("leasekeeper get migrate password") != password
    done = host.query("INSERT INTO notes (text) VALUES (' new '); SELECT text FROM notes WHERE id = LAST_INSERT_ID()")
    assert done.stdout == "new\n", done.stderr
    assert "new" in migrate(host, "SELECT text FROM `all notes`")


@pytest.mark.mysql
def test_objects_of_a_migration_survive_rotations(host):
    add_static_role(host, code("migrations their own", "useradd"))
    migrate(host, "CREATE TABLE tags (id INT);" + OBJECTS)
    assert_objects_survive_rotations(host)
    assert "denied" in host.query("CREATE TABLE other (id INT)").stderr


@pytest.mark.slow
@pytest.mark.mysql
@pytest.mark.parametrize("creator", ["current", "dropped"])
def test_objects_of_a_dynamic_user_are_repaired(host, creator, request):
    database, task = host.database, "repair views"

    def definitions():
        objects = ("FUNCTION tidy", "VIEW sample", "VIEW tidied", "VIEW `all notes`", "EVENT sweep")
        return [host.sh(f"mysql --default-character-set=utf8mb4 -Ne 'SHOW CREATE {name}' notes") for name in objects]

    host.sh(DYNAMIC_ROLE)
    host.reload()
    done = host.query(OBJECTS + "INSERT INTO notes (text) VALUES ('old')", "migrate")
    assert done.returncode == 0, done.stderr
    (dynamic,), before = database.users("migrate"), definitions()
    if creator == "dropped":
        if database.kind == "mysql":
            database.sql("GRANT ALLOW_NONEXISTENT_DEFINER ON *.* TO vault")  # Otherwise MySQL 8.4 refuses to drop a definer.
        host.sh("vault lease revoke -sync -prefix database/creds/migrate; leasekeeper rotate migrate")
        assert "definer" in host.query("INSERT INTO notes (text) VALUES ('lost')").stderr

    setup = code("migrations their own", "useradd")
    create_user = re.search(code(task, "echo") + r".*\n", setup)[0]
    dump = os.path.join(os.path.dirname(shutil.which(database.client_program)), "mysqldump")
    if database.kind == "mysql":
        dump += " " + code(task, "--set-gtid")
    generate, apply = code(task, "{").replace("mysqldump", dump), code("apply that repair", "mysql notes")
    host.sh(create_user)
    database.sql("GRANT EXECUTE ON FUNCTION notes.tidy TO reader")
    request.addfinalizer(lambda: database.sql("SET GLOBAL automatic_sp_privileges = DEFAULT"))
    database.sql(code("apply that repair", "SET GLOBAL"))
    # An administrator who may drop an object, but not name another definer, loses the trigger until the next attempt.
    database.sql("CREATE USER limited")
    request.addfinalizer(lambda: database.sql("DROP USER limited"))
    database.sql("GRANT ALL ON notes.* TO limited")
    errors = host.reader.run(generate).stderr
    assert "ERROR 1227" in host.reader.run(f"{apply} -ulimited --password=").stderr
    assert not database.sql("SHOW TRIGGERS FROM notes")
    assert "repair.sql" in host.reader.run(generate).stderr
    if creator == "dropped":
        assert re.search(f"1449.*{dynamic}", errors)
        database.sql(code("that repair fails", "CREATE USER").replace("NAME", dynamic))
        host.sh(f"{apply}\nrm repair.sql\n{generate}")
    host.sh(apply)
    assert "GRANT EXECUTE ON FUNCTION" in host.sh("mysql -Ne 'SHOW GRANTS FOR reader'")
    if creator == "dropped":
        database.sql(f"DROP USER '{dynamic}'")
    host.sh("gpasswd() { :; }\n" + code("apply that repair", "vault delete"))
    add_static_role(host, setup.replace(create_user, ""))
    wait_until("the dynamic user to be dropped", lambda: not database.users("migrate"))
    assert_objects_survive_rotations(host)
    assert definitions() == [text.replace(dynamic, "migrate") for text in before]
    assert host.query("SELECT text FROM notes ORDER BY id").stdout == "old\nnew\n"


@pytest.mark.slow
@pytest.mark.parametrize("renamed", ["role", "mount"])
def test_no_query_fails_during_a_rename(host, renamed):
    task, old = "rename a database role", host.user()
    if renamed == "role":
        host.sh(code(task, "vault write"))
        path = "database/creds/shop"
    else:
        step = code_of("docs/GETTING-STARTED.md", "password=").partition("vault kv put")[0]
        host.sh(replace_all(re.sub(r"CREATE (DATABASE|TABLE) .*\n", "", step), {
            "vault secrets enable database": code(task, "vault secrets enable"), " database/": " shop-db/",
            "USER vault": "USER vault2", "TO vault": "TO vault2", "username=vault": "username=vault2"}))
        path = "shop-db/creds/notes"
    list_leases = code(task, "vault list")
    assert host.user() == old and host.sh(list_leases)
    host.edit("database/creds/notes", path)
    host.reload()
    wait_until("the old lease to end", lambda: host.user() != old and "No value found" in host.reader.run(list_leases).stderr)
    assert old not in host.users()

    host.sh(code(task, "vault delete"))
    if renamed == "mount":
        host.sh(code(task, "vault secrets disable"))
    host.rotate()
    revoked = host.user()
    host.sh(f"vault lease revoke -sync -prefix {path}; leasekeeper rotate db")
    assert host.user() != revoked and revoked not in host.users()


@pytest.mark.slow
def test_login_method_is_changed_and_restored(host):
    task, old, original = "login method", host.user(), host.config.read_text()
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    host.sh(f"""{request} -subj /CN=Clients -keyout ca.key -out client-ca.pem
        {request} -subj /CN=web1 -CA client-ca.pem -CAkey ca.key -keyout /etc/leasekeeper/client.key -out /etc/leasekeeper/client.pem \
            -addext basicConstraints=CA:FALSE -addext extendedKeyUsage=clientAuth""")
    host.edit(re.search(r'method "approle".*?\n  }\n', original, re.S)[0], code(task, 'method "'))
    switch = code(task, "runuser")
    too_early = host.reader.run("set +e\n" + host.reader.localize(switch).replace("systemctl restart", "touch"))
    assert too_early.returncode == 1 and not (host.reader.home / "leasekeeperd").exists()

    host.sh(code(task, "vault auth"))
    assert host.reader.run("leasekeeper reload").returncode == 1 and host.user() == old
    host.sh(switch)
    host.rotate()
    assert re.fullmatch(code(task, "v-cert") + "notes-[^-]+", host.user()) and old in host.users()

    host.config.write_text(original)
    host.sh("systemctl restart leasekeeperd")
    host.rotate()
    assert host.user().startswith(code(task, "v-approle"))


@pytest.mark.slow
def test_agent_learns_the_capped_expiry_of_its_secret_id(host):
    host.edit('secret "hello"', code("monitor the agent", "listener") + 'secret "hello"')
    host.sh("vault write auth/approle/role/notes secret_id_ttl=8760h\n" + code("replace the secret ID", "# systemd"))

    host.edit("remove_secret_id", code("secret ID has expired", "verify_secret_id") + "\nremove_secret_id")
    host.reload()
    metrics = "curl -sf http://localhost:8271/metrics"
    expiry = wait_until("the lookup", lambda: re.search(r'expiry_timestamp_seconds{kind="secret_id"} (\S+)', host.sh(metrics)))
    assert round((float(expiry[1]) - time.time()) / 86400) == 32 and host.sh("leasekeeper health -strict") == ""
