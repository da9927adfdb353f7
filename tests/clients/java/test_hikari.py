"""What is particular to the Java library and HikariCP. The conformance suite in tests/clients/pools covers the pool rules."""

import contextlib
import re
import subprocess
import textwrap
import zipfile

import pytest
from jvm import BUILD, JAVA_OPTIONS, JavaError, Jvm, classpath, jdbc_url, libraries
from agent_support import TOP
from servers import wait_until
import provision

USER = "SELECT session_user"
OWN_HOOK = "example.Faults$Hook"


def assert_no_failure(java, pool):
    commits, failures = java.stop_load()
    assert failures == 0
    assert commits == pool.rows() > 0


def assert_hooks_see_a_revocation(java, pool):
    """The pool is full and its session stays open, so only the library's exception hook can notice the revocation."""
    path = f"{pool.mount}/roles/app"
    role = {key: value for key, value in pool.vault.read(path)["data"].items() if value}
    pool.vault.write(path, {
        **role,
        "creation_statements": ["""CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}'""",
                                'GRANT ALL ON ledger, ledger_id_seq TO "{{name}}"'],
        "revocation_statements": ['REVOKE ALL ON ledger, ledger_id_seq FROM "{{name}}"', 'DROP ROLE IF EXISTS "{{name}}"']})
    java("query", USER)
    pool.rotate()
    java.start_load(pool.insert, threads=1)
    pool.revoke_behind_agent()
    java.stop_load()
    assert "the application's hook saw 42" in java.log()


@contextlib.contextmanager
def jvm_with(pool, hikari):
    with contextlib.closing(Jvm(pool.agent.dir / "java.log", pool.socket, hikari=hikari)) as java:
        try:
            yield java
        finally:
            print(java.log()[-6000:])


def changed_hikari(directory, change):
    """Return a copy of HikariCP's jar. change(name, content) returns each entry's new content, or None to remove the entry."""
    (original,) = (jar for jar in libraries() if jar.name.startswith("HikariCP-"))
    with zipfile.ZipFile(original) as source, zipfile.ZipFile(directory / "hikari.jar", "w") as copy:
        for name in source.namelist():
            if (content := change(name, source.read(name))) is not None:
                copy.writestr(name, content)
    return directory / "hikari.jar"


def manage_faulty_source(java, pool, fault, gate=None, **settings):
    java.manage(pool, jdbcUrl=None, dataSourceClassName="example.Faults$Source", **settings,
                **{"dataSource.url": jdbc_url(pool), "dataSource.fault": fault, "dataSource.gate": gate})


def test_retry_schedules_error_classes_and_url_forms():
    result = subprocess.run(["java", *JAVA_OPTIONS, "-cp", classpath(), "leasekeeper.RuleChecks", TOP / "tests/data/sql-errors.txt"],
                            capture_output=True, text=True, timeout=300, check=False)
    assert result.stdout.endswith("all checks passed\n"), result.stderr


def test_connection_that_is_being_set_up_during_the_switch_is_evicted_too(pool, java):
    pool.sql("CREATE TABLE gate (closed bool); GRANT SELECT ON gate TO PUBLIC")
    java.manage(pool, minimumIdle=0, validationTimeout=25000,
                connectionInitSql="DO $$ BEGIN WHILE EXISTS (SELECT FROM gate) LOOP PERFORM pg_sleep(0.02); END LOOP; END $$")
    old = java("begin", USER)
    pool.sql("INSERT INTO gate VALUES (true)")
    java.start_load(pool.insert, threads=1)
    wait_until("a connection in its set-up",
               lambda: pool.sql("SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'"), 60)
    pool.request_rotation()
    wait_until("the switch", lambda: java.log().count("new connections use") == 2, 60)
    java("commit")
    wait_until("the first eviction", lambda: "evicted" in java.log(), 60)
    pool.sql("DELETE FROM gate")
    wait_until("the old user to be dropped", lambda: old not in pool.users(), 60)
    assert_no_failure(java, pool)


def test_threads_survive_an_error_of_the_driver_and_stop_with_the_pool(pool, java):
    manage_faulty_source(java, pool, "first-replacement-throws")
    java("query", USER)
    pool.rotate()
    assert "the test thread continues after java.lang.NoClassDefFoundError" in java.log()
    assert "cannot log in with " + pool.agent.ask("GET", "secrets/db").json()["data"]["password"] not in java.log()
    wait_until("the four permanent threads", lambda: java("threads") == "4", 60)
    java("close")
    wait_until("the threads to stop", lambda: java("threads") == "0", 60)


def test_working_version_is_kept_while_a_test_login_hangs(pool, java):
    manage_faulty_source(java, pool, "replacements-hang")
    old = java("query", USER)
    pool.request_rotation()
    wait_until("the hold", lambda: '"keep:' in pool.agent.ask("GET", "status").text, 60)
    assert java("query", USER) == old


def test_versions_are_kept_while_closing_a_connection_hangs(pool, java, tmp_path):
    manage_faulty_source(java, pool, "close-hangs", gate=tmp_path / "gate", maximumPoolSize=1)
    for versions in range(2, 6):  # HikariCP's own thread takes the first connection, and its queue the second.
        old = java("query", USER)
        pool.request_rotation()
        wait_until("the switch", lambda count=versions: java.log().count("new connections use") == count, 60)
        wait_until("the eviction", lambda old=old: java("query", USER) != old, 60)
    pool.restart_agent()
    wait_until("the hold", lambda: '"keep:' in pool.agent.ask("GET", "status").text, 60)
    (tmp_path / "gate").touch()
    wait_until("the old users to be dropped", lambda: len(pool.users()) == 1, 60)


def connector_j_url(pool, hosts=1):
    addresses = ",".join([f"{pool.host}:{pool.port}"] * hosts)
    return f"jdbc:mysql://{addresses}/{pool.database}?sslMode=DISABLED&allowPublicKeyRetrieval=true"


@pytest.mark.parametrize("pool", ["mysql"], indirect=True)
def test_statement_on_a_new_connection_does_not_keep_the_old_user(pool, java):
    java.manage(pool, jdbcUrl=connector_j_url(pool, hosts=2))
    old = java("begin", f"SELECT {pool.login}")
    pool.request_rotation()
    sessions = f"SELECT 1 FROM information_schema.PROCESSLIST WHERE DB = '{pool.database}'"
    wait_until("the eviction", lambda: len(pool.connected_users()) == 2 and len(pool.sql(f"{sessions} AND USER = '{old}'")) == 1, 60)
    java.start_load("DO SLEEP(600)", threads=1)
    wait_until("the statement", lambda: pool.sql(f"{sessions} AND INFO LIKE 'DO SLEEP%' AND TIME >= 1"), 60)
    java("commit")
    wait_until("the old user to be dropped", lambda: old not in pool.users(), 60)


@pytest.mark.parametrize("pool", ["mysql"], indirect=True)
def test_revoked_user_is_replaced_although_auto_reconnect_hides_the_refusal(pool, java):
    java.manage(pool, jdbcUrl=connector_j_url(pool) + "&autoReconnect=true&maxReconnects=1&initialTimeout=1")
    java.start_load(pool.insert, threads=1)
    pool.revoke_behind_agent()


@pytest.mark.slow
def test_hanging_test_login_is_repeated_and_its_late_connection_is_closed(pool, java, tmp_path):
    manage_faulty_source(java, pool, "first-replacement-hangs", gate=tmp_path / "gate")
    old = java("query", USER)
    pool.request_rotation()
    wait_until("the old user to be dropped", lambda: old not in pool.users(), 120, 0.5)
    assert "the test login timed out" in java.log()
    (tmp_path / "gate").touch()
    wait_until("the late connection to close", lambda: "the late connection is closed" in java.log(), 60)


def test_hanging_test_login_does_not_block_a_secret_without_a_lease(pool, java):
    user = pool.fixed_user()
    path = pool.write_static_secrets({"fixed": user})["fixed"]
    pool.stop()
    pool.start_agent(more=f'secret "fixed" {{\n path = "{path}"\n allow {{ user = "@UID" }}\n}}')
    manage_faulty_source(java, pool, "tests-hang", secret="fixed", minimumIdle=0)
    with pytest.raises(JavaError, match="does not exist"):
        java("query", "SELECT FROM missing")  # causes a test login
    wait_until("the test login", lambda: "a login hangs" in java.log(), 60)
    java("begin", USER)
    assert java("query", USER) == user["username"]


def test_login_works_without_network_timeouts(pool, java):
    for fault in "timeout-missing", "timeout-unsupported":
        manage_faulty_source(java, pool, fault)
        assert java("query", USER) in pool.users()


def test_login_reports_the_error_of_a_statement_that_closes_the_connection(pool, java):
    manage_faulty_source(java, pool, "statement-disconnects")
    with pytest.raises(JavaError, match="the server hung up in execute"):
        java("query", USER)


def test_pools_with_the_same_consumer_id_do_not_acknowledge_for_each_other(pool, java):
    def start(name):
        java("manage-as", "twin", f"jdbcUrl={jdbc_url(pool)}", "maximumPoolSize=1", name=name)
        java("query", USER, name=name)

    def holders():
        return set(re.findall(r"twin[.0-9]*", pool.agent.ask("GET", "status").text))

    start("first")
    start("second")
    java("close", name="second")
    start("third")  # takes over the ID of the closed pool
    old = java("begin", USER, name="third")
    pool.request_rotation()
    wait_until("the switch", lambda: java("query", USER, name="first") != old, 60)
    wait_until("only the transaction's pool to hold the old version", lambda: holders() == {"twin.1"}, 60)
    assert old in pool.users()
    java("commit", name="third")
    wait_until("the old user to be dropped", lambda: old not in pool.users(), 60)


def test_revocation_is_noticed_when_it_only_hides_a_function(pool, java):
    """PostgreSQL skips a schema of the search path that the user may not use, and reports an undefined function (42883)."""
    pool.sql(f"CREATE SCHEMA api AUTHORIZATION {pool.database}_owner;"
             "CREATE FUNCTION api.login() RETURNS name LANGUAGE sql AS 'SELECT session_user'")
    path = f"{pool.mount}/roles/app"
    pool.vault.write(path, {
        **{key: value for key, value in pool.vault.read(path)["data"].items() if value},
        "creation_statements": ["""CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}'""",
                                'GRANT USAGE ON SCHEMA api TO "{{name}}"'],
        "revocation_statements": ['REVOKE USAGE ON SCHEMA api FROM "{{name}}"', 'DROP ROLE IF EXISTS "{{name}}"']})
    java.manage(pool, maximumPoolSize=1, schema="api")
    java("query", USER)
    pool.rotate()
    old = java("query", "SELECT login()")
    pool.vault.write(f"sys/leases/revoke-prefix/{pool.path}", {"sync": True})

    def has_recovered():
        try:
            return java("query", "SELECT login()") != old
        except JavaError:
            return False

    wait_until("a new user", has_recovered, 60, 0.5)


def test_static_secret_with_special_characters_and_errors_without_secrets(pool, java):
    user, password = f"{pool.database}_static", "p\"\\ ä€🔑\t{}" + provision.random_password()
    pool.sql(f"CREATE ROLE {user} LOGIN PASSWORD '{password}'")
    secrets = {"good": {"nested": {"password": "other", "version": 1}, "user": user, "password": password},
               "wrong": {"username": user, "password": password + "x"}}
    paths = pool.write_static_secrets(secrets)
    pool.stop()
    pool.start_agent(more="\n".join(f'secret "{n}" {{\n path = "{paths[n]}"\n allow {{ user = "@UID" }}\n}}' for n in secrets))

    java.manage(pool, "good", jdbcUrl=None, username="ignored", dataSourceClassName="org.postgresql.ds.PGSimpleDataSource",
                **{"dataSource.url": jdbc_url(pool)})
    assert java("query", USER) == user
    description = java("describe")
    java.manage(pool, "wrong")
    java.start_load(USER, threads=1)
    wait_until("the refusal", lambda: 'authentication failed for user "***"' in java.log(), 60)
    assert "DEBUG" in java.log()
    for secret in user, password[-32:]:
        assert secret not in java.log() + description


def test_mistakes_have_clear_errors(pool, java):
    for settings, message in [
        ({"socket": pool.socket + ".none", "connectionTimeout": 500}, r"cannot get the secret db from .*agent.sock.none: "),
        ({"secret": "db&name=x"}, "invalid secret name"),
        ({"jdbcUrl": f"jdbc:mysql://(host={pool.host},port={pool.port},user=fixed)/"}, "remove user and password from jdbcUrl"),
        ({"jdbcUrl": None, "dataSourceClassName": "com.mysql.cj.jdbc.MysqlDataSource",
          "dataSource.url": f"jdbc:mysql://fixed@{pool.host}:{pool.port}/"}, "remove user and password from the data source's URL"),
    ]:
        with pytest.raises(JavaError, match=message):
            java.manage(pool, **settings)
            java("query", USER)
    java.manage(pool)
    with pytest.raises(JavaError, match="already bound"):
        java("manage-again")
    java("query", USER)
    with pytest.raises(JavaError, match="already started"):
        java("manage-again")


@pytest.mark.parametrize("release", ["6.2.1", "7.1.0"])
def test_oldest_and_newest_hikaricp_call_both_hooks(pool, release):
    with jvm_with(pool, BUILD / f"dependency/HikariCP-{release}.jar") as java:
        java.manage(pool, maximumPoolSize=1, exceptionOverrideClassName=OWN_HOOK, jdbcUrl=None,
                    dataSourceClassName="org.postgresql.ds.PGSimpleDataSource", **{"dataSource.url": jdbc_url(pool)})
        assert_hooks_see_a_revocation(java, pool)


def test_manage_names_the_remedy_for_the_hikaricp_of_an_older_spring_boot(pool):
    with jvm_with(pool, BUILD / "dependency/HikariCP-5.1.0.jar") as java, pytest.raises(JavaError, match="hikaricp.version to 6"):
        java.manage(pool)


def test_manage_names_a_missing_helper_class(pool, tmp_path):
    hikari = changed_hikari(tmp_path, lambda name, content: None if name.endswith("/DriverDataSource.class") else content)
    with jvm_with(pool, hikari) as java, pytest.raises(JavaError, match="HikariCP lacks .*DriverDataSource"):
        java.manage(pool)


def test_pool_starts_and_logs_an_error_if_a_replaced_hook_cannot_be_restored(pool, tmp_path):
    hikari = changed_hikari(tmp_path, lambda name, content: content.replace(b"\x11exceptionOverride", b"\x11exceptionRenamed_"))
    with jvm_with(pool, hikari) as java:
        java.manage(pool)
        java("set-hook", OWN_HOOK)
        assert java("query", USER) in pool.users()
        assert re.search("ERROR .*set exceptionOverride or exceptionOverrideClassName before the call", java.log())


def test_documented_spring_boot_bean_rotates_and_keeps_both_hooks(pool, java):
    page = (TOP / "docs/CLIENTS.md").read_text()
    bean = re.search(r"^@Bean\n.*?^}\n", page, re.M | re.S)[0]
    assert textwrap.indent(bean, "    ") in (TOP / "tests/clients/java/src/Application.java").read_text()
    java("spring", f"--spring.datasource.url={jdbc_url(pool)}", "--spring.datasource.hikari.maximum-pool-size=1",
         f"--spring.datasource.hikari.exception-override-class-name={OWN_HOOK}")
    assert java("describe").endswith("size=1")
    java.start_load(pool.insert, threads=2)
    old = pool.wait_for_commit()
    pool.rotate()
    pool.wait_for_commit(other_than={old})
    assert_no_failure(java, pool)
    assert_hooks_see_a_revocation(java, pool)
