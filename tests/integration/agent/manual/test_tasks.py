"""The answers of docs/OPERATING.md that change Vault or the database, on the setup that Getting started leaves behind."""

import json
import pathlib

import pytest

from manual import tutorial_steps
from operating import code
from servers import TOP, wait_until
from tutorial_reader import install_into, new_reader

pytestmark = pytest.mark.vault

MYSQL = 'MYSQL_PWD=$DB_PASSWORD mysql --no-defaults -h "$DB_HOST" -P "$DB_PORT" -u "$DB_USER" notes'


@pytest.fixture(scope="module")
def reader(scratch, pair, tmp_path_factory):
    """The tests share one agent, so its rotations must not wait for each other."""
    page = pathlib.Path(TOP, "docs/GETTING-STARTED.md").read_text()
    with new_reader(scratch, pair, install_into(tmp_path_factory.mktemp("prefix")), "manual-tasks") as reader:
        paste(reader, 'printf %s "$VAULT_TOKEN" | vault login -no-print -')
        del reader.env["VAULT_TOKEN"]
        reader.follow(tutorial_steps(page.replace("  allow {", '  grace = "1s"\n  mint_burst = 100\n  allow {')))
        yield reader


@pytest.fixture
def user(reader, pair):
    """Return the current database user, once the agent has finished with the previous one."""
    wait_until("the last rotation to end", lambda: status(reader, "db")["state"] == "valid" and len(pair.mariadb.users("notes")) == 1)
    return paste(reader, "leasekeeper get db username")


def paste(reader, script):
    done = reader.run(reader.localize(script))
    assert done.returncode == 0, f"{script}\n{done.stdout}{done.stderr}"
    return done.stdout


def status(reader, name):
    return next(secret for secret in json.loads(paste(reader, "leasekeeper status -json"))["secrets"] if secret["name"] == name)


def application_may(reader, sql):
    done = reader.run(f"echo '{sql}' | leasekeeper exec -env DB_USER=db.username -env DB_PASSWORD=db.password -- sh -c '{MYSQL}'")
    assert done.returncode == 0 or "denied" in done.stderr, done.stderr
    return done.returncode == 0


def test_restore_leaves_only_a_new_user(reader, pair, user):
    """The backup is the statements that recreate the role's user."""
    database, neighbour = pair.mariadb, "v-approle-notes-ro-4Zr8"
    backup = f"CREATE USER '{user}' IDENTIFIED BY 'old'; GRANT SELECT ON notes.notes TO '{user}'"
    paste(reader, "leasekeeper rotate db")
    wait_until("the old user to be dropped", lambda: user not in database.users("notes") and status(reader, "db")["state"] == "valid")
    (lost,) = database.users("notes")
    database.sql(f"DROP USER '{lost}'; {backup}; CREATE USER '{neighbour}'")
    assert not application_may(reader, "SELECT 1 FROM notes") and paste(reader, "leasekeeper health") == "ok\n"

    paste(reader, code("restoring the database", "mysql"))
    database.sql(f"DROP USER '{neighbour}'")  # This fails if the answer has dropped another role's user.
    paste(reader, code("restoring the database", "leasekeeper rotate"))
    assert application_may(reader, "SELECT 1 FROM notes")
    assert database.users("notes") == {paste(reader, "leasekeeper get db username")}


def test_rollback_undoes_a_kv_value_and_deletion_does_not(reader):
    paste(reader, "vault kv put kv/notes/hello message=wrong; leasekeeper rotate hello; vault kv delete kv/notes/hello")
    paste(reader, "leasekeeper rotate -no-wait hello")
    wait_until("the agent to notice the deletion", lambda: "hello" in reader.run("leasekeeper health").stdout)
    assert paste(reader, "leasekeeper get hello message") == "wrong"
    paste(reader, code("wrong KV value", "vault kv"))
    assert paste(reader, "leasekeeper get hello message") == "Hello from Vault"
