"""Pool rule 9: if the server ends the session of a replaced user while it holds an advisory lock, one checkout fails."""

import contextlib

import pytest

from driver import DriverError, only
from scenario import Pool, Scenario, relay, wait_until
from test_locks import (LOSS, is_held, on_mysql, on_postgresql, release, rotate_and_assert_the_lock_survives, take,
                        wait_for_the_switch, with_library)


def losses(pool: Pool) -> list[str]:
    return [result for result in pool.history if LOSS in result]


def work_until_the_loss(pool: Pool) -> None:
    def has_reported() -> bool:
        with contextlib.suppress(DriverError):
            pool.user()
        return bool(losses(pool))

    wait_until("the error for the lost lock", has_reported)


def rotate(scenario: Scenario, old: str, pool: Pool) -> None:
    scenario.wait_until_kept(scenario.publish())
    wait_until("new connections to use the new user", lambda: pool.user() != old)


@with_library
def test_loop_that_serves_no_requests_continues_with_the_new_user(scenario: Scenario) -> None:
    """Pool rule 2. Django leaves such a thread its connection, whereas the other pools replace it while it is idle."""
    pool = scenario.start_agent().open(size=1, requests="no")
    old = pool.user()
    scenario.publish()
    wait_for_the_switch(scenario)
    scenario.end_sessions(old)
    wait_until("the session to end", lambda: old not in scenario.connected_users())
    assert pool.user() != old
    scenario.wait_until_retired()


@with_library
def test_leader_gets_one_error_when_its_session_ends(scenario: Scenario) -> None:
    scenario.start_agent()
    leader = scenario.open(size=2)
    old = leader.begin("job")
    assert leader("run", "job", take(scenario)) == "1"
    rotate(scenario, old, leader)

    scenario.sql(f"DROP USER {old}")  # The session and its lock outlive the user.
    assert old not in [leader.user() for _ in range(3)]
    assert is_held(scenario) and LOSS not in scenario.driver_log()

    scenario.end_sessions(old)
    work_until_the_loss(leader)
    assert old not in [leader.user() for _ in range(3)]
    (error,) = [result for result in leader.history if result.startswith("error: ")]
    assert "take the lock again" in error and "static role" in error
    assert scenario.driver_log().count(LOSS) == 1

    assert leader("query", take(scenario)) == "1"
    assert leader("query", release(scenario)) == "1"


@with_library
def test_parked_connection_that_has_released_its_lock_fails_nothing(scenario: Scenario) -> None:
    pool = scenario.start_agent().open(size=2)
    old = pool.begin("migration")
    assert [pool("run", "migration", call) for call in (take(scenario), release(scenario))] == ["1", "1"]
    if not scenario.is_postgresql:
        pool("run", "migration", "SELECT 'GET_LOCK(1, 0)'")
    rotate(scenario, old, pool)
    scenario.end_sessions(old)
    assert old not in [pool.user() for _ in range(3)]
    with pytest.raises(DriverError):
        pool("commit", "migration")
    assert pool.user() != old
    scenario.wait_until_retired()
    assert LOSS not in scenario.driver_log()


@with_library
def test_lock_of_a_returned_connection_is_reported_when_its_session_ends(scenario: Scenario) -> None:
    pool = scenario.start_agent().open(size=1)
    old = pool.user()
    assert pool("query", take(scenario)) == "1"
    rotate_and_assert_the_lock_survives(scenario, pool, old)
    scenario.end_sessions(old)
    work_until_the_loss(pool)
    scenario.wait_until_retired()
    assert pool.user() != old
    assert len(losses(pool)) == 1


@only(lambda driver, server: driver.name == "go-pgxpool")
def test_session_that_ends_without_a_message_is_reported(scenario: Scenario) -> None:
    """On a UNIX socket, a driver's write fails before it can read the server's last message. A proxy may not pass that message on."""
    with relay((scenario.host, scenario.port), rewrite=lambda data: b"" if b"C57P01\0" in data else data) as (_, port):
        pool = scenario.start_agent().open(size=1, port=port)
        old = pool.user()
        assert pool("query", take(scenario)) == "1"
        rotate_and_assert_the_lock_survives(scenario, pool, old)
        # pgxpool pings only a connection that has been idle for over a second.
        wait_until("a ping to be due", lambda: scenario.sql(
            f"SELECT pid FROM pg_stat_activity WHERE usename = '{old}' AND state_change < now() - interval '1.5 s'"))
        scenario.end_sessions(old)
        wait_until("the lock to be released", lambda: not is_held(scenario))
        with pytest.raises(DriverError, match=LOSS):
            pool.user()
        scenario.wait_until_retired()
        assert pool.user() != old
        scenario.close_pools()


@only(lambda driver, server: driver.name == "go-pgxpool")
def test_closing_the_pool_is_not_reported_as_a_loss(scenario: Scenario) -> None:
    pool = scenario.start_agent().open(size=1)
    old = pool.user()
    assert pool("query", take(scenario)) == "1"
    rotate_and_assert_the_lock_survives(scenario, pool, old)
    scenario.close_pools()
    assert LOSS not in scenario.driver_log()


@with_library
def test_standby_that_only_waited_for_a_lock_gets_only_the_error_of_its_wait(scenario: Scenario) -> None:
    if scenario.is_postgresql:
        wait = "SELECT pg_advisory_lock(1)::text"
        waiting = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'advisory' AND datname = current_database()"
    else:
        wait = "SELECT GET_LOCK(CONCAT(DATABASE(), '.job'), 600)"
        waiting = "SELECT ID FROM information_schema.PROCESSLIST WHERE STATE = 'User lock' AND DB = DATABASE()"
    scenario.start_agent()
    leader, standby = scenario.open(size=1), scenario.open(size=1)  # A second connection would wait for the first one's lock.
    leader.begin("job")
    assert leader("run", "job", take(scenario)) == "1"
    standby("load", 1, 50, wait)
    ((session,),) = wait_until("the standby to wait", lambda: scenario.sql(waiting))
    scenario.wait_until_kept(scenario.publish())
    wait_for_the_switch(scenario)

    scenario.sql(f"SELECT pg_terminate_backend({session})" if scenario.is_postgresql else f"KILL {session}")
    wait_until("the standby to wait again", lambda: scenario.sql(waiting) not in ([], [[session]]))
    assert leader("run", "job", release(scenario)) == "1"
    leader("commit", "job")
    scenario.wait_until_retired()
    assert standby("stop").split("\t")[1] == "1"
    assert LOSS not in scenario.driver_log()


@on_postgresql
def test_loss_is_found_without_access_to_pg_stat_activity(scenario: Scenario) -> None:
    scenario.sql("REVOKE SELECT ON pg_stat_activity FROM PUBLIC")
    leader = scenario.start_agent().open(size=2)
    old = leader.begin("job")
    assert leader("run", "job", take(scenario)) == "1"
    rotate(scenario, old, leader)
    scenario.end_sessions(old)
    work_until_the_loss(leader)


@on_postgresql
def test_pool_logs_in_although_it_may_not_identify_the_server(scenario: Scenario) -> None:
    scenario.sql("REVOKE EXECUTE ON FUNCTION pg_postmaster_start_time() FROM PUBLIC")
    pool = scenario.start_agent().open(size=1)
    assert {pool.user()} == scenario.users()
    assert not scenario.was_denied()


@on_mysql
def test_refused_lock_with_a_computed_name_ends_at_keep_limit_without_an_error(scenario: Scenario) -> None:
    pool = scenario.start_agent(in_secret="keep_limit = 0").open(size=1)
    old = pool.user()
    assert pool("query", "SELECT COUNT(GET_LOCK(login, 0)) FROM ledger") == "0"
    scenario.publish()
    scenario.wait_until_retired()
    assert pool.user() != old
    assert not losses(pool) and LOSS not in scenario.driver_log()


@only(lambda driver, server: driver.name.startswith("hikari"))
def test_clearing_warnings_neither_hides_a_lock_nor_ends_a_transaction(scenario: Scenario) -> None:
    """Hibernate calls clearWarnings() on a connection that it keeps, and HikariCP calls it when a connection returns."""
    pool = scenario.start_agent().open(size=3, clears_warnings="yes")
    old = pool.begin("job")
    assert pool("run", "job", take(scenario)) == "1"
    pool.begin("other")
    scenario.wait_until_kept(scenario.publish())
    wait_for_the_switch(scenario)
    pool("run", "other", scenario.insert)
    pool("commit", "other")
    assert scenario.rows() == 2
    scenario.end_sessions(old)
    work_until_the_loss(pool)


@only(lambda driver, server: driver.name == "hikari" and server == "postgresql")
def test_loss_is_found_although_each_checkout_begins_with_a_transaction(scenario: Scenario) -> None:
    """Without auto-commit, setSchema() opens a transaction before the program's first statement."""
    pool = scenario.start_agent().open(size=2, schema="public")
    old = pool.begin("job")
    assert pool("run", "job", take(scenario)) == "1"
    rotate(scenario, old, pool)
    scenario.end_sessions(old)
    work_until_the_loss(pool)
    pool("query", scenario.insert)
    assert scenario.rows() == 1
