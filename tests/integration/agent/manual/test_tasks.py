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


@pytest.mark.usefixtures("user")
@pytest.mark.parametrize("role", ["notes", "billing-api-frontend"])
def test_restore_leaves_only_a_new_user(reader, pair, role):
    """The backup is the statements that recreate the role's user."""
    task, database, neighbour, name = "restoring the database", pair.mariadb, f"v-approle-{role[:5]}-ro-4Zr8", role[:10]

    def use_role(old, new):
        paste(reader, f"sed -i s,creds/{old},creds/{new}, /etc/leasekeeper/agent.hcl\n" + code("another path", "leasekeeperd policy"))
        paste(reader, "leasekeeper wait -strict db")

    paste(reader, f"""vault write database/config/notes allowed_roles=notes,{role}
        vault read -format=json -field=data database/roles/notes | vault write database/roles/{role} -""")
    use_role("notes", role)
    revived = json.loads(paste(reader, "leasekeeper get db"))["data"]

    def revived_password_works():
        return reader.run(f"DB_USER={revived['username']} DB_PASSWORD={revived['password']}; {MYSQL} -e 'SELECT 1'").returncode == 0

    backup = "CREATE USER '{username}' IDENTIFIED BY '{password}'; GRANT SELECT ON notes.notes TO '{username}'".format(**revived)
    paste(reader, "leasekeeper rotate db && leasekeeper wait -strict db")
    (lost,) = database.users(name)
    database.sql(f"DROP USER '{lost}'; {backup}; CREATE USER '{neighbour}'")
    assert not application_may(reader, "SELECT 1 FROM notes") and paste(reader, "leasekeeper health") == "ok\n"

    paste(reader, code(task, "mysql -N").replace("notes", name))
    assert revived_password_works(), "nothing is dropped before the review"
    paste(reader, code(task, "mysql <"))
    database.sql(f"DROP USER '{neighbour}'")  # This fails if the answer has dropped another role's user.
    paste(reader, code(task, "leasekeeper rotate"))
    assert application_may(reader, "SELECT 1 FROM notes") and not revived_password_works()
    assert database.users(name) == {paste(reader, "leasekeeper get db username")}
    use_role(role, "notes")


def test_rollback_undoes_a_kv_value_and_deletion_does_not(reader):
    paste(reader, "vault kv put kv/notes/hello message=wrong; leasekeeper rotate hello; vault kv delete kv/notes/hello")
    paste(reader, "leasekeeper rotate -no-wait hello")
    wait_until("the agent to notice the deletion", lambda: "hello" in reader.run("leasekeeper health").stdout)
    assert paste(reader, "leasekeeper get hello message") == "wrong"
    paste(reader, code("wrong KV value", "vault kv"))
    assert paste(reader, "leasekeeper get hello message") == "Hello from Vault"
