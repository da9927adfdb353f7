"""notesd and the example program on the database that DB selects: revocation, replicas, replication errors and TLS."""

import contextlib
import os
import pathlib
import signal
import time

import pytest
from daemons import App, base_env, bin_dir
from remote_database import REMOTE
from servers import Process, is_mysql, new_database, openssl, wait_until

pytestmark = pytest.mark.mysql
mysql_only = pytest.mark.skipif(not is_mysql(), reason="needs Oracle MySQL (DB=mysql)")
LONG_LEASES = {"default_ttl": "1h", "max_ttl": "24h", "quota": False}


@pytest.fixture(scope="module")
def plain_server(scratch):
    """A second server, without TLS."""
    server = new_database(scratch, "without-tls")
    server.options = ["--tls-version=" if is_mysql() else "--skip-ssl"]
    server.start()
    yield server
    server.stop(signal.SIGKILL)


@pytest.fixture(scope="module")
def other_ca(tmp_path_factory):
    folder = tmp_path_factory.mktemp("ca")
    openssl("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=other",
            "-keyout", folder / "key", "-out", folder / "ca")
    return (folder / "ca").read_text()


def tcp(stand, *servers, **more):
    return {"host": ",".join(f"127.0.0.1:{server.port}" for server in servers), "database": stand.names.database, **more}


def start(stand, dbinfo, ready=True):
    stand.provision(**LONG_LEASES, dbinfo=dbinfo).start_agent(mint_burst=50)
    stand.app = App(stand.scratch, stand.agent, stand.pair.root_ca, name=f"{stand.tag}-notesd")
    return stand.app.start(ready, words=["--db-wait", "20s"])


def wait_for_log(process, text):
    process.wait_for(f"{text!r} in the log", lambda: text in process.log_text())


def revoke(stand):
    stand.vault.write("sys/leases/revoke-prefix/" + stand.names.creds_path, {"sync": True})


def connection_types(stand):
    rows = stand.mariadb.sql("SELECT CONNECTION_TYPE FROM performance_schema.threads "
                             f"WHERE PROCESSLIST_DB = '{stand.names.database}'")
    return {row[0] for row in rows}


def own_ca(server):
    return pathlib.Path(server.data, "ca.pem").read_text()


@mysql_only
def test_notesd_recovers_from_20_revocations_in_a_row(stand):
    """MySQL 8.4 answers one unknown user in three with error 1524 instead of 1045."""
    app = start(stand, tcp(stand, stand.mariadb))
    for number in range(20):
        revoke(stand)
        app.add(f"after revocation {number}")
    assert stand.sql_count() == 20


# Replicas. The second server is a read-only copy that no longer follows the primary.

def make_stale_replica(stand, replica, with_user):
    table = stand.mariadb.sql(f"SHOW CREATE TABLE `{stand.names.database}`.notes")[0][1]
    replica.sql(f"SET GLOBAL read_only = 1; CREATE DATABASE `{stand.names.database}`; USE `{stand.names.database}`; {table}")
    if with_user:
        data = stand.secret("db")["data"]
        replica.sql(f"CREATE USER '{data['username']}' IDENTIFIED BY '{data['password']}';"
                    f"GRANT SELECT, INSERT ON `{stand.names.database}`.notes TO '{data['username']}'")


def prepare_replica_first(stand, replica, with_user):
    stand.provision(**LONG_LEASES, dbinfo=tcp(stand, replica, stand.mariadb)).start_agent(mint_burst=50, grace="1s")
    make_stale_replica(stand, replica, with_user)
    stand.mariadb.sql(f"INSERT INTO `{stand.names.database}`.notes (id, text) VALUES (1, 'only on the primary')")


def test_replica_that_lacks_the_user_is_skipped_and_named(stand, plain_server):
    prepare_replica_first(stand, plain_server, with_user=False)
    app = stand.start_app()
    app.add("written")
    assert f"(127.0.0.1:{plain_server.port}: " in app.process.log_text()
    assert stand.mints() == 1


@pytest.mark.quick
def test_writable_host_is_preferred_and_a_revocation_is_not_hidden_by_the_replica(stand, plain_server):
    prepare_replica_first(stand, plain_server, with_user=True)
    app = stand.start_app("--db-wait", "20s")
    assert app.ask("GET", "/api/v1/notes/1").status == 200
    revoke(stand)
    app.add("written with new credentials")


@pytest.mark.quick
def test_reads_leave_a_demoted_primary(stand, plain_server):
    prepare_replica_first(stand, plain_server, with_user=True)
    plain_server.sql("SET GLOBAL read_only = 0")
    app = stand.start_app()
    assert app.ask("GET", "/api/v1/notes/1").status == 404
    plain_server.sql("SET GLOBAL read_only = 1")
    assert app.ask("GET", "/api/v1/notes/1").status == 200


@pytest.mark.quick
def test_replica_serves_reads_until_a_host_becomes_writable(stand, plain_server):
    prepare_replica_first(stand, plain_server, with_user=True)
    stand.mariadb.sql("SET GLOBAL read_only = 1")
    try:
        app = stand.start_app()
        assert app.ask("GET", "/readyz").json()["status"] == "read-only"
    finally:
        stand.mariadb.sql("SET GLOBAL read_only = 0")
    wait_until("reads from the primary", lambda: app.ask("GET", "/api/v1/notes/1").status == 200)


def refuse_inserts(stand, server, code):
    server.sql(f"USE `{stand.names.database}`; CREATE TRIGGER refuse BEFORE INSERT ON notes FOR EACH ROW "
               f"SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = {code}, MESSAGE_TEXT = 'may quote the note'")


@pytest.mark.parametrize("code", [3100, 3101])
def test_write_moves_on_after_a_replication_error(stand, plain_server, code):
    """tests/integration/cluster/test_group_replication.py gets these errors from a real group."""
    prepare_replica_first(stand, plain_server, with_user=True)
    plain_server.sql("SET GLOBAL read_only = 0")
    refuse_inserts(stand, plain_server, code)
    app = stand.start_app("--db-wait", "20s")
    app.add("moved")
    assert "moved" in stand.table()
    assert f"127.0.0.1:{plain_server.port}: {code}" in app.process.log_text()


def test_unknown_error_is_logged_by_its_code_only(stand):
    app = start(stand, stand.dbinfo())
    refuse_inserts(stand, stand.mariadb, 9876)
    assert app.ask("POST", "/api/v1/notes", {"text": "refused"}).status == 503
    assert "error 9876" in app.process.log_text()
    assert "may quote" not in app.process.log_text()


# TLS

@mysql_only
@pytest.mark.parametrize(("mode", "expected"), [("", "SSL/TLS"), ("required", "SSL/TLS"), ("verify_ca", "SSL/TLS"),
                                                ("disabled", "TCP/IP")])
def test_ssl_modes_with_the_certificates_that_mysql_generates(stand, mode, expected):
    ca = own_ca(stand.mariadb) if mode == "verify_ca" else ""
    start(stand, tcp(stand, stand.mariadb, ssl_mode=mode, ca_cert=ca)).add("written")
    assert connection_types(stand) == {expected}


@mysql_only
@pytest.mark.parametrize("problem", ["name", "authority", "server requires TLS"])
def test_tls_mismatch_is_reported_as_a_setup_error(stand, other_ca, problem):
    settings = {"name": {"ca_cert": own_ca(stand.mariadb)}, "authority": {"ca_cert": other_ca, "ssl_mode": "verify_ca"},
                "server requires TLS": {"ssl_mode": "disabled"}}[problem]
    stand.mariadb.sql("SET GLOBAL require_secure_transport = ON")
    try:
        app = start(stand, tcp(stand, stand.mariadb, **settings), ready=False)
        wait_for_log(app.process, "setup error")
        assert "unreachable" not in app.process.log_text()
    finally:
        stand.mariadb.sql("SET GLOBAL require_secure_transport = OFF")


@pytest.mark.parametrize("mode", ["preferred", "required", "verify_ca", "verify_identity"])
def test_server_without_tls_is_used_only_if_tls_is_optional(stand, plain_server, other_ca, mode):
    """If the client sends the password unencrypted instead of using RSA, MySQL denies the login."""
    stand.mariadb = plain_server
    plain_server.sql("SET GLOBAL read_only = 0")
    ca = other_ca if mode.startswith("verify") else ""
    app = start(stand, tcp(stand, plain_server, ssl_mode=mode, ca_cert=ca), ready=mode == "preferred")
    if mode == "preferred":
        app.add("written")
    else:
        wait_for_log(app.process, "setup error")
        assert f"on {stand.names.database} using TCP" not in pathlib.Path(plain_server.general_log).read_text(errors="replace")


@pytest.mark.parametrize(("hosts", "settings", "is_used"), [
    (["127.0.0.1", "localhost", "[::1]"], {}, True),
    ([REMOTE], {}, False),
    (["127.0.0.1", REMOTE], {}, False),
    ([REMOTE], {"ssl_mode": "disabled"}, True),
], ids=["local", "remote", "mixed", "disabled"])
def test_tls_is_required_by_default_unless_every_host_is_local(stand, plain_server, hosts, settings, is_used):
    stand.mariadb = plain_server
    plain_server.sql("SET GLOBAL read_only = 0")
    host = ",".join(f"{name}:{plain_server.port}" for name in hosts)
    app = start(stand, tcp(stand, host=host, **settings), ready=is_used)
    if is_used:
        app.add("written")
    else:
        wait_for_log(app.process, "check ssl_mode")
        assert f"on {stand.names.database} using TCP" not in pathlib.Path(plain_server.general_log).read_text(errors="replace")


# docs/examples/minimal.c

@contextlib.contextmanager
def minimal(stand, **more):
    dbinfo = {"host": "127.0.0.1", "port": stand.mariadb.port, "database": stand.names.database, **more}
    stand.provision(**LONG_LEASES, dbinfo=dbinfo).start_agent(mint_burst=50)
    build = pathlib.Path(bin_dir(), "notesd").resolve().parent
    program = stand.scratch.program(str(build / "docs" / "examples" / "minimal"), stand.ids.app)
    libraries = {os.path.dirname(stand.scratch.program(str(path), stand.ids.app))
                 for path in [pathlib.Path(bin_dir(), "leasekeeperd").resolve().parent / "libleasekeeper.so.0",
                              *build.glob("libmysqlclient.so.*")]}
    process = Process("minimal", [*stand.ids.prefix(stand.ids.app), program, stand.agent.socket, "db", "dbinfo", "minimal"],
                      os.path.join(stand.scratch.root, f"{stand.tag}-minimal.log"),
                      {**base_env(), "LD_LIBRARY_PATH": ":".join(libraries)})
    try:
        yield process
    finally:
        process.stop()


@mysql_only
def test_example_recovers_from_revocations(stand):
    def is_using_the_newest():
        return f"using version {stand.agent.versions()['db']}\n" in process.log_text()
    with minimal(stand) as process:
        for _ in range(8):
            process.wait_for("the newest credentials", is_using_the_newest)
            version = stand.agent.versions()["db"]
            revoke(stand)
            wait_for_log(process, f"using version {version + 1}\n")


def test_example_verifies_the_server_and_pauses_between_attempts(stand, other_ca):
    def attempts():
        return process.log_text().count("SSL")
    began = time.monotonic()
    with minimal(stand, ca_cert=other_ca) as process:
        process.wait_for("three attempts", lambda: attempts() >= 3)
        assert attempts() <= 3 + time.monotonic() - began
        assert "using version" not in process.log_text()


def test_example_keeps_its_user_while_new_users_lack_a_grant(stand):
    def is_kept():
        (secret,) = (entry for entry in stand.agent.ask("GET", "/agent/v1/status").json()["secrets"] if entry["name"] == "db")
        return any(entry["holder"].startswith("keep:") for entry in secret["holders"])
    with minimal(stand) as process:
        wait_for_log(process, "using version")
        path = f"{stand.names.database_mount}/roles/{stand.names.database_role}"
        role = stand.vault.read(path)["data"]
        stand.vault.write(path, {**role, "creation_statements": ["CREATE USER '{{name}}' IDENTIFIED BY '{{password}}'"]})
        stand.agent.ask("POST", "/agent/v1/rotate/db")
        wait_for_log(process, "Access denied")
        wait_until("a keep request", is_kept)
        stand.vault.write(path, role)
        stand.agent.ask("POST", "/agent/v1/rotate/db")
        wait_until("the hold to end", lambda: not is_kept())
        assert "query failed" not in process.log_text()
