"""The answers of docs/RUNNING.md work for PowerDNS, which reads its login from a file of its own, and locks out a second instance."""

import http.client
import itertools
import re
import socket
import struct

from daemons import ask
from database_clients import Client
from manual import code_in, code_of, replace_all, section_of
from program_table import ROTATIONS, for_rows
from restarted_servers import ALLOW
from servers import free_port, wait_until
from traffic import Traffic

pytestmark = for_rows("PowerDNS")

PAGE = "docs/RUNNING.md"
JOB = code_of(PAGE, "leasekeeper exec -start-timeout")
SERVER = code_of(PAGE, "leasekeeper exec -relay")
WITH_FILE = code_of(PAGE, "leasekeeper exec -file CONF=")
FILE_OPTION = re.search(r"-file \S+", WITH_FILE)[0]
POWERDNS = code_of(PAGE, "sh -c 'exec pdns_server")
LOCKED = "Previous controlsocket"
# The zone's TXT record is the name of the database user who reads it.
ZONE = """
    INSERT INTO domains (name, type) VALUES ('example.org', 'NATIVE');
    INSERT INTO records (domain_id, name, type, content, ttl) VALUES
        (1, 'example.org', 'SOA', 'ns.example.org admin.example.org 1 1 1 1 1', 1), (1, 'example.org', 'TXT', '"USER"', 1);
    ALTER TABLE records RENAME TO stored;
    CREATE VIEW records AS
        SELECT id, domain_id, name, type, replace(content, 'USER', session_user) AS content, ttl, prio, disabled, ordername, auth
        FROM stored"""
RECORD_TYPE_TXT = 16
TXT_QUERY = struct.pack(">6H", 1, 0, 1, 0, 0, 0) + b"\x07example\x03org\x00" + struct.pack(">2H", RECORD_TYPE_TXT, 1)


def with_file(command, program=POWERDNS):
    """Return a command of the page with -file in place of -env, as the page says."""
    return f"{command.partition(' -env ')[0]} {FILE_OPTION} -- {program}"


def command_for(program):
    """Return the page's command for a server, with the options of the table's row for this kind of program."""
    (options,) = re.findall(rf"^\| {program}[^|]*\|([^|]*)\|", section_of(PAGE, "run twice"), re.M)
    return with_file(re.sub(r"-relay \S+ -overlap \S+", code_in(options, "-"), SERVER))


def user_in(text):
    (user,) = re.findall(r"v_\w+", text)
    return user


class PowerDns(Client):
    """`port` is that of the HTTP API, which is what -relay holds."""

    def __init__(self, programs, pool, command):
        self.command, self.dns_port, self.prefix = command, free_port(), programs.prefix("powerdns")
        schema = (self.prefix / "usr/share/pdns-backend-pgsql/schema/schema.pgsql.sql").read_text()
        pool.sql(f"SET ROLE {pool.database}_owner; {schema}; {ZONE}")
        super().__init__(programs, pool, ALLOW)

    def other_blocks(self):
        return code_of(PAGE, 'secret "job"').replace("database/creds/notes", self.pool.path)

    def launch(self):
        port = f'--webserver-port="${{PORT:-{self.port}}}"'
        return self.start("server", self.command.replace("pdns_server", f"pdns_server {port}"), "db")

    def start(self, name, command, secret):
        """Write NAME/pdns.conf with the page's placeholders for that secret, and start a command of the page."""
        runtime = self.programs.directory(name, self.ids.app, 0o700)
        (modules,) = self.prefix.glob("usr/lib/*/pdns")
        settings = {
            "socket-dir": runtime, "module-dir": modules, "launch": "gpgsql",
            "gpgsql-host": self.pool.host, "gpgsql-port": self.pool.port, "gpgsql-dbname": self.pool.database,
            "local-address": "127.0.0.1", "local-port": self.dns_port,
            "api": "yes", "api-key": "test", "webserver-address": "127.0.0.1",
            "cache-ttl": 0, "query-cache-ttl": 0, "disable-syslog": "yes", "security-poll-suffix": ""}
        login = replace_all(code_of(PAGE, "user="), {"user=": "gpgsql-user=", "password=": "gpgsql-password=", "{db.": f"{{{secret}."})
        source = self.write(f"{name}/pdns.conf", login + "".join(f"{key}={value}\n" for key, value in settings.items()))
        command = replace_all(command, {"/etc/myapp/app.conf": source, ":8000": f":{self.port}"})
        return self.start_command(name, command, f"{self.prefix}/usr/sbin:{self.prefix}/usr/bin")

    def request(self):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)
        response = ask(connection, "GET", "/api/v1/servers/localhost/zones/example.org.", headers={"X-API-Key": "test"})
        assert response.status == 200, response.text
        return user_in(response.text)

    def resolve(self):
        """Return the user in the TXT record, or None if the server does not respond. An error response raises an exception."""
        with socket.socket(type=socket.SOCK_DGRAM) as client:
            client.settimeout(2)
            client.connect(("127.0.0.1", self.dns_port))
            client.send(TXT_QUERY)
            try:
                return user_in(client.recv(512).decode("ascii", "replace"))
            except (ConnectionRefusedError, TimeoutError):
                return None

    def health(self):
        return self.agent.ask("GET", "health").json()["status"]


def follow_rotations(server, traffic):
    traffic.wait_for(*server.pool.users())
    for _ in range(ROTATIONS):
        server.pool.rotate()
        traffic.wait_for(*server.pool.users())
    assert server.process.log_text().count("; restarting ") == ROTATIONS
    assert LOCKED not in server.process.log_text()
    assert server.health() == "ok"


def test_restart_leaves_dns_queries_unanswered_but_fails_none(programs, pg_pool):
    server = PowerDns(programs, pg_pool, command_for("A service that uses UDP"))
    with Traffic(server.resolve, threads=1) as traffic:
        follow_rotations(server, traffic)
    traffic.assert_no_failure()
    assert len([user for user, _ in itertools.groupby(filter(None, traffic.results))]) == ROTATIONS + 1


def test_relay_fails_no_request_to_the_api(programs, pg_pool):
    server = PowerDns(programs, pg_pool, command_for("A server that cannot run twice"))
    with Traffic(server.request) as traffic:
        follow_rotations(server, traffic)
    traffic.assert_no_failure()


def test_overlap_meets_the_lock_and_keeps_the_old_process(programs, pg_pool):
    server = PowerDns(programs, pg_pool, with_file(SERVER))
    old = server.request()
    with Traffic(server.request) as traffic:
        pg_pool.request_rotation()
        server.process.wait_for("the second process to meet the lock", lambda: LOCKED in server.process.log_text())
        wait_until("health to be degraded", lambda: server.health() == "degraded")
        traffic.wait_for(old)
    traffic.assert_no_failure()


def test_job_runs_once_as_a_user_of_its_own(programs, pg_pool):
    server = PowerDns(programs, pg_pool, command_for("A service that uses UDP"))
    (old,) = pg_pool.users()
    script = 'echo started; until [ -e go ]; do sleep 0.1; done; pdnsutil --config-dir="${CONF%/*}" list-zone example.org'
    job = server.start("job", with_file(JOB, f"sh -c '{script}'"), "job")
    job.wait_for("the job to start", lambda: "started" in job.log_text())
    (own,) = pg_pool.users() - {old}
    pg_pool.request_rotation()
    wait_until("the server to switch", lambda: server.resolve() not in (None, old))
    server.write("go", "")
    wait_until("the job to exit", lambda: not job.running())
    assert job.stop() == 0
    assert (job.log_text().count("started"), user_in(job.log_text())) == (1, own)
    wait_until("the job's user to be dropped", lambda: own not in pg_pool.users())
