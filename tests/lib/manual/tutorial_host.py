"""A host that has followed Getting started without systemd, for the answers that continue that page."""

import concurrent.futures
import contextlib
import itertools
import json
import pathlib
import re
import socket

import pymysql
import pytest

import plain_shell
from manual import blocks_in, replace_all, section_of, tutorial_steps
from operating import code
from servers import TOP, Process, wait_until
from tutorial_reader import install_into, new_reader

NUMBERS = itertools.count()
LONG_ROLE = "billing-api-readonly"  # Vault keeps only ten of these 20 characters in a user's name.
ROLE_MENTIONS = ("database/roles/notes", "database/creds/notes", "allowed_roles=notes", "LEFT('notes'",
                 "approle/role/notes")
ACCESS_DENIED = (1045, 1524, 1698)  # For an unknown user, the server imitates one of its authentication plugins.
MYSQL = """sh -c 'MYSQL_PWD=$DB_PASSWORD mysql --no-defaults --comments --default-character-set=utf8mb4 \
    -h "$DB_HOST" -P "$DB_PORT" -u "$DB_USER" -N notes'"""


def with_role(text, role):
    """Put another name in place of the manual's database role and AppRole."""
    return replace_all(text, {mention: mention.replace("notes", role) for mention in ROLE_MENTIONS})


def accepts(database, login):
    """Return whether the database lets this user log in. Any error other than a refused password is raised."""
    try:
        pymysql.connect(host="127.0.0.1", port=database.port, user=login["username"], password=login["password"]).close()
    except pymysql.OperationalError as error:
        if error.args[0] not in ACCESS_DENIED:
            raise
        return False
    return True


class Host:
    """It has only one account. tests/deploy runs the answer on migrations with separate accounts."""

    # The names that the manual uses. sites.py has hosts with other names.
    policy, database_mount, kv_mount, pki_mount = "notes", "database", "kv", "pki_int"
    login_method, login_mount, people_mount = "approle", "approle", "userpass"

    def __init__(self, reader, database, role):
        self.reader, self.database, self.role, self.config = reader, database, role, reader.home / "etc/agent.hcl"
        self.vault = reader.server.vault()  # the API, with the root token

    def translate(self, text):
        """Put this site's names in place of the manual's."""
        return with_role(text, self.role)

    def set_up(self, page):
        """Log the administrator in, and follow this text of Getting started."""
        (self.reader.home / ".vault-token").write_text(self.vault.token)
        self.reader.follow(tutorial_steps(self.translate(page)))

    def systemctl(self, arguments):
        """Carry out a script's systemctl command, and return its exit status."""
        if re.fullmatch(r"(restart|start|enable --now) leasekeeperd(\.service)?", arguments):
            self.reader.systemctl("leasekeeperd")
            return 0
        assert re.fullmatch(r"(stop|mask --now)( leasekeeperd(\.service|\.socket)?)+", arguments), f"systemctl {arguments}"
        return self.reader.daemons["leasekeeperd"].stop()

    def serve_systemctl(self, connection):
        with connection, connection.makefile() as requests:
            for arguments in requests:
                connection.sendall(b"%d\n" % self.systemctl(arguments.strip()))

    def run(self, script):
        """Run a script with this site's names and paths, and return its CompletedProcess. It may stop and start the agent."""
        ours, theirs = socket.socketpair()
        fd = theirs.fileno()
        setup = f'systemctl() {{ local status; echo "$*" >&{fd} && read -r status <&{fd} && return "$status"; }}'
        with concurrent.futures.ThreadPoolExecutor() as pool, theirs:
            manager = pool.submit(self.serve_systemctl, ours)
            try:
                done = self.reader.run(self.reader.localize(self.translate(script)), setup, [fd])
            finally:
                theirs.shutdown(socket.SHUT_WR)
        manager.result()
        return done

    def sh(self, script):
        """Like run(), but no command may fail. Return the output."""
        done = self.run(script)
        assert done.returncode == 0, f"{script}\n{done.stdout}{done.stderr}"
        return done.stdout

    @contextlib.contextmanager
    def background(self, script):
        """Yield the Process of a script, and stop it afterwards. The script must `exec` its last command to get the signal."""
        name = f"job{next(NUMBERS)}"
        job = Process(name, plain_shell.arguments(self.translate(script), "cd"), self.reader.home / f"{name}.log", self.reader.env)
        try:
            yield job
        finally:
            job.stop()

    def edit(self, old, new):
        old, new = self.translate(old), self.translate(new)
        assert old in self.config.read_text()
        self.config.write_text(self.config.read_text().replace(old, self.reader.localize(new)))

    def add(self, blocks):
        self.config.write_text(self.config.read_text() + self.reader.localize(self.translate(blocks)))

    def reload(self):
        write_policy = code("Which policy", "# systemd").partition("# Compose")[0].rstrip()
        self.sh(f"{write_policy} && leasekeeper reload && leasekeeper wait")

    def add_static_role(self, follow=None):
        """Follow the answer on migrations, in place of any earlier secret `migrate`. `follow` runs the commands."""
        blocks, setup, _ = blocks_in(section_of("docs/MYSQL.md", "create views or triggers"))
        self.config.write_text(re.sub(r'secret "migrate".*\n', "", self.config.read_text()))
        self.add(replace_all(blocks, {'= "migrate"': '= "myapp"', "allow {": 'grace = "1s"  allow {'}))
        (follow or self.sh)(setup)

    def get(self, secret):
        return json.loads(self.sh(f"leasekeeper get {secret}"))["data"]

    def accepts(self, login):
        return accepts(self.database, login)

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

    def await_scheduled_rotation(self):
        """Shorten the role's lifetimes until the agent has replaced and dropped a user by itself."""
        log = self.reader.daemons["leasekeeperd"].log_text
        self.sh("vault write database/roles/notes default_ttl=30s max_ttl=30s; leasekeeper rotate db")
        old, start = self.user(), len(log())
        wait_until("a scheduled rotation", lambda: "(dynamic, due)" in log()[start:] and old not in self.users(), 120)
        self.sh("vault write database/roles/notes default_ttl=1h max_ttl=24h")


@pytest.fixture(scope="module")
def prefix(tmp_path_factory):
    return install_into(tmp_path_factory.mktemp("prefix"))


@contextlib.contextmanager
def new_host(scratch, pair, prefix, role="notes", kind=Host):
    """Follow the page up to its last step, which changes no setting. Rotations do not wait for each other here."""
    page = pathlib.Path(TOP, "docs/GETTING-STARTED.md").read_text().partition("\n## 5. ")[0]
    with new_reader(scratch, pair, prefix, f"manual-host{next(NUMBERS)}") as reader:
        host = kind(reader, pair.mariadb, role)
        before = host.users() - {"reader"}
        try:
            del reader.env["VAULT_TOKEN"]
            host.set_up(page.replace("  allow {", '  grace = "1s"\n  mint_burst = 100\n  allow {'))
            pair.mariadb.sql("SET GLOBAL log_bin_trust_function_creators = 1")  # With a binary log, a trigger otherwise needs SUPER.
            yield host
        finally:
            for daemon in reader.daemons.values():
                daemon.stop()
            # MySQL does not drop a definer before its objects.
            pair.mariadb.sql("SET GLOBAL log_bin_trust_function_creators = DEFAULT; DROP DATABASE IF EXISTS notes")
            for user in host.users() - before:
                pair.mariadb.sql(f"DROP USER IF EXISTS '{user}'")
