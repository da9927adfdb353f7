"""The Java library with HikariCP, on real databases."""

import re
import textwrap
import time

import pytest
from jvm import JavaError, jdbc_url
from plain_agent import TOP
from servers import wait_until
import provision

both_databases = pytest.mark.parametrize("pool", ["postgresql", "mysql"], indirect=True)
USER = "SELECT session_user"


def change_role(pool, **changes):
    """Change the Vault role, and return its previous settings."""
    path = f"{pool.mount}/roles/app"
    role = {k: v for k, v in pool.vault.read(path)["data"].items() if v}
    pool.vault.write(path, {**role, **changes})
    return role


def assert_no_failure(java, pool):
    commits, failures = java.stop_load()
    assert failures == 0
    assert commits == pool.rows() > 0


def assert_stays(condition, seconds=0.5):
    """A stall can only make this check weaker."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        assert condition()


@both_databases
def test_no_transaction_fails_over_20_rotations_and_an_agent_restart(pool, java):
    java.manage(pool)
    java.start_load(pool.insert)
    print(f"longest drop delay: {max(pool.rotate_under_load(20)):.2f} s")
    assert_no_failure(java, pool)


@both_databases
@pytest.mark.parametrize("sessions", ["ended", "left_open"])
def test_pool_recovers_from_a_revocation_behind_the_agent(pool, java, sessions):
    if sessions == "left_open":
        # Such sessions only lose their privileges. The table is granted directly, as in Vault's own examples.
        if pool.is_postgresql:
            change_role(pool, creation_statements=[
                """CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}'""", 'GRANT ALL ON ledger, ledger_id_seq TO "{{name}}"'],
                revocation_statements=['REVOKE ALL ON ledger, ledger_id_seq FROM "{{name}}"', 'DROP ROLE "{{name}}"'])
        else:
            change_role(pool, creation_statements=[
                "CREATE USER '{{name}}' IDENTIFIED BY '{{password}}'", f"GRANT INSERT ON {pool.database}.ledger TO '{{{{name}}}}'"],
                revocation_statements=["DROP USER '{{name}}'"])
        first = pool.users()
        pool.request_rotation()
        wait_until("a user of the changed role", lambda: pool.users() - first)
        wait_until("its publication", lambda: "version" in pool.agent.log().rpartition("ready: ")[2])
    java.manage(pool)
    java.start_load(pool.insert)
    wait_until("a full pool, which has no reason to log in", lambda: java.log().count("Added connection") == 3, 60)
    # The agent's own lookup would take more than 10 minutes. The slack above 5 s is for stalls.
    seconds = pool.revoke_behind_agent()
    print(f"recovery: {seconds:.2f} s")
    assert seconds < 10
    java.stop_load()
    wait_until("the broken connections to close", lambda: len(pool.connected_users()) == 1)
    java.start_load(pool.insert)
    pool.wait_for_commit()
    assert java.stop_load()[1] == 0


@pytest.mark.parametrize("idle", [0, 3])
def test_idle_pool_rotates_without_traffic(pool, java, idle):
    java.manage(pool, minimumIdle=idle)
    old = java("query", USER)
    pool.rotate()
    assert {java("query", USER)} == pool.users() != {old}


def test_old_user_lives_until_its_transaction_ends_across_an_agent_restart(pool, java):
    java.manage(pool)
    java("begin", pool.insert)
    (old,) = pool.users()
    pool.request_rotation()
    wait_until("the switch", lambda: java("query", USER) != old)
    pool.restart_agent()
    assert_stays(lambda: old in pool.users(), 1)
    assert pool.agent.stop() == 0
    java("commit")
    wait_until("the old connection to close", lambda: old not in pool.connected_users())
    pool.agent.start()
    wait_until("the delayed acknowledgement", lambda: old not in pool.users())
    assert pool.sql("SELECT login FROM ledger") == [[old]]


def test_connection_that_is_being_set_up_during_the_switch_is_evicted_too(pool, java):
    pool.sql("CREATE TABLE gate (closed bool); GRANT SELECT ON gate TO PUBLIC")
    java.manage(pool, minimumIdle=0, validationTimeout=25000,
                connectionInitSql="DO $$ BEGIN WHILE EXISTS (SELECT FROM gate) LOOP PERFORM pg_sleep(0.02); END LOOP; END $$")
    old = java("begin", USER)
    pool.sql("INSERT INTO gate VALUES (true)")
    java.start_load(pool.insert, threads=1)
    wait_until("a connection in its set-up", lambda: pool.sql("SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'"))
    pool.request_rotation()
    wait_until("the switch", lambda: java.log().count("new connections use") == 2)
    java("commit")
    wait_until("the first eviction", lambda: "evicted" in java.log())
    pool.sql("DELETE FROM gate")
    wait_until("the old user to be dropped", lambda: old not in pool.users())
    assert_no_failure(java, pool)


def test_each_of_two_pools_holds_the_old_user(pool, java):
    java.manage(pool)
    java.manage(pool, name="other")
    old = java("begin", USER)
    java("query", USER, name="other")
    pool.request_rotation()
    wait_until("the other pool's switch", lambda: java("query", USER, name="other") != old)
    assert_stays(lambda: old in pool.users())
    java("commit")
    wait_until("the old user to be dropped", lambda: old not in pool.users())


def test_refused_version_is_rejected_while_the_old_one_keeps_working(pool, java):
    java.manage(pool)
    java.start_load(pool.insert)
    old = pool.wait_for_commit()
    role = change_role(pool, creation_statements=["""CREATE ROLE "{{name}}" LOGIN PASSWORD 'other'"""])
    pool.request_rotation()
    wait_until("a user that cannot log in", lambda: pool.users() - {old})
    change_role(pool, **role)
    pool.wait_for_commit(other_than={old})
    assert_no_failure(java, pool)
    assert "the database refused version" in java.log()


def test_pool_rotates_when_the_server_has_no_room_for_a_test_login(pool, java):
    pool.sql(f"ALTER DATABASE {pool.database} CONNECTION LIMIT 3")  # Vault has one of them
    java.manage(pool, maximumPoolSize=2)
    old = java("query", USER)
    wait_until("a full pool", lambda: pool.sql(f"SELECT COUNT(*) FROM pg_stat_activity WHERE usename = '{old}'") == [["2"]])
    pool.rotate()
    assert {java("query", USER)} == pool.users()


def test_pool_starts_although_the_current_version_is_already_revoked(pool, java):
    pool.vault.write(f"sys/leases/revoke-prefix/{pool.path}", {"sync": True})
    java.manage(pool)
    assert {java("query", USER)} == pool.users()


def test_pool_waits_for_an_agent_that_starts_late_and_stops_its_threads_when_closed(pool, java):
    assert pool.agent.stop() == 0
    java.manage(pool)
    java.start_load(pool.insert, threads=1)
    wait_until("the warning", lambda: "cannot watch" in java.log())
    pool.agent.start()
    pool.wait_for_commit()
    assert_no_failure(java, pool)
    assert java("threads") == "2"
    java("close")
    wait_until("the threads to stop", lambda: java("threads") == "0")


def test_static_secret_with_special_characters_and_errors_without_secrets(pool, java):
    user, password = f"{pool.database}_static", "p\"\\ ä€🔑\t{}" + provision.random_password()
    pool.sql(f"CREATE ROLE {user} LOGIN PASSWORD '{password}'")
    secrets = {"good": {"nested": {"password": "other", "version": 1}, "user": user, "password": password},
               "wrong": {"username": user, "password": password + "x"}, "incomplete": {"password": password}}
    paths = pool.write_static_secrets(secrets)
    pool.stop()
    pool.start_agent(more="\n".join(f'secret "{n}" {{\n path = "{paths[n]}"\n allow {{ user = "@UID" }}\n}}' for n in secrets))

    java.manage(pool, "good", jdbcUrl=None, username="ignored", dataSourceClassName="org.postgresql.ds.PGSimpleDataSource",
                **{"dataSource.url": jdbc_url(pool)})
    assert java("query", USER) == user
    description = java("describe")
    for name, message in ("wrong", r'authentication failed for user "\*\*\*"'), ("incomplete", "needs the fields username"):
        java.manage(pool, name, connectionTimeout=8000 if name == "wrong" else 30000)
        with pytest.raises(JavaError, match=message):
            java("query", USER)
    assert "DEBUG" in java.log()
    for secret in user, password[-32:]:
        assert secret not in java.log() + description


def test_mistakes_have_clear_errors(pool, java):
    for settings, message in [
        ({"secret": "missing"}, "cannot get the secret missing from .*agent.sock: the secret is unknown"),
        ({"socket": pool.socket + ".none", "connectionTimeout": 500}, r"cannot get the secret db from .*agent.sock.none: "),
        ({"secret": "db&name=x"}, "invalid secret name"),
        ({"jdbcUrl": jdbc_url(pool) + "&user=fixed"}, "remove user and password from jdbcUrl"),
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


def test_documented_spring_boot_bean_rotates(pool, java):
    page = (TOP / "docs/CLIENTS.md").read_text()
    bean = re.search(r"^@Bean\n.*?^}\n", page, re.M | re.S)[0]
    assert textwrap.indent(bean, "    ") in (TOP / "tests/java/src/Application.java").read_text()
    java("spring", f"--spring.datasource.url={jdbc_url(pool)}", "--spring.datasource.hikari.maximum-pool-size=4")
    assert java("describe").endswith("size=4")
    java.start_load(pool.insert)
    pool.rotate_under_load(2)
    assert_no_failure(java, pool)
