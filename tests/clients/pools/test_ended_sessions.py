"""Pool rule 9: if the server ends the session of a replaced user while it holds an advisory lock, one checkout fails."""

import contextlib

import pytest

from driver import DriverError, only
from scenario import Pool, Scenario, wait_until
from test_locks import LOSS, is_held, on_mysql, release, rotate_and_assert_the_lock_survives, take, wait_for_the_switch, with_library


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
