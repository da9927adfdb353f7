"""Pool rule 9 also covers a lock that is taken on the driver's own cursor, or in a stored routine."""

from driver import only
from scenario import wait_until
from test_locks import (LOSS, assert_loss_precedes_the_switch, can_hold_locks, is_held, on_mysql, on_postgresql, release,
                        rotate_and_assert_the_lock_survives, take, wait_for_the_switch)

in_python = only(lambda driver, server: can_hold_locks(driver) and driver.name.startswith(("sqlalchemy", "psycopg", "django")))


def create_routine(scenario):
    """Return a statement that takes the lock without naming it."""
    if scenario.is_postgresql:
        scenario.sql(f"CREATE FUNCTION start_job() RETURNS int LANGUAGE sql AS $${take(scenario)}$$")
    else:
        scenario.sql(f"CREATE FUNCTION {scenario.database}.start_job() RETURNS int NO SQL RETURN ({take(scenario)})")
        statements = scenario.change_role()["creation_statements"]
        scenario.change_role(creation_statements=[*statements, f"GRANT EXECUTE ON {scenario.database}.* TO '{{{{name}}}}'"])
    return "SELECT start_job()"


def assert_lock_survives_until_released(scenario, pool, statement):
    old = pool.user()
    assert pool("query", statement) == "1"
    rotate_and_assert_the_lock_survives(scenario, pool, old)
    assert pool("query", release(scenario)) == "1"
    scenario.wait_until_retired()
    assert pool.user() != old
    assert LOSS not in scenario.driver_log()


@in_python
def test_lock_of_a_raw_cursor_survives_a_rotation(scenario):
    assert_lock_survives_until_released(scenario, scenario.start_agent().open(size=1, raw="yes"), take(scenario))


@on_postgresql
def test_lock_of_a_stored_routine_survives_a_rotation(scenario):
    statement = create_routine(scenario)
    assert_lock_survives_until_released(scenario, scenario.start_agent().open(size=1), statement)


@only(lambda driver, server: can_hold_locks(driver) and driver.closes_idle and server == "postgresql")
def test_lock_that_a_stored_routine_takes_during_a_rotation_survives(scenario):
    statement = create_routine(scenario)
    pool = scenario.start_agent().open(size=1)
    old = pool.begin("job")
    scenario.wait_until_kept(scenario.publish())
    wait_for_the_switch(scenario)
    assert pool("run", "job", statement) == "1"
    pool("commit", "job")
    assert pool.user() == old and is_held(scenario)
    assert pool("query", release(scenario)) == "1"
    scenario.wait_until_retired()


@on_postgresql
def test_pool_without_locks_rotates_if_it_may_not_ask_for_them(scenario):
    pool = scenario.start_agent().open(size=1)
    scenario.sql("REVOKE SELECT ON pg_locks FROM PUBLIC")
    old = pool.user()
    scenario.publish()
    scenario.wait_until_retired()
    assert pool.user() != old
    assert LOSS not in scenario.driver_log()


@on_mysql
def test_loss_of_the_lock_of_a_stored_routine_fails_the_next_use(scenario):
    """MySQL can count a session's locks only by releasing them."""
    statement = create_routine(scenario)
    pool = scenario.start_agent().open(size=1)
    old = pool.user()
    assert pool("query", statement) == "1"
    scenario.publish()
    scenario.wait_until_retired()
    assert_loss_precedes_the_switch(scenario, pool, old)
    assert scenario.driver_log().count(LOSS) == 1


@on_mysql
def test_released_lock_of_a_stored_routine_causes_no_error(scenario):
    statement = create_routine(scenario)
    pool = scenario.start_agent().open(size=1)
    old = pool.user()
    assert (pool("query", statement), pool("query", release(scenario))) == ("1", "1")
    scenario.publish()
    scenario.wait_until_retired()
    assert pool.user() != old


@only(lambda driver, server: can_hold_locks(driver) and driver.closes_idle and server == "mysql")
def test_loss_of_a_lock_spares_the_transaction_of_another_caller(scenario):
    statement = create_routine(scenario)
    pool = scenario.start_agent().open(size=2)
    old = pool.begin("other")
    assert pool("query", statement) == "1"
    scenario.publish()
    wait_until("the loss", lambda: LOSS in scenario.driver_log())
    assert pool("run", "other", "SELECT 1") == "1"
    assert_loss_precedes_the_switch(scenario, pool, old)
    pool("commit", "other")
    scenario.wait_until_retired()


@on_mysql
def test_no_loss_is_reported_for_a_lock_that_was_never_held(scenario):
    """The pool can evaluate neither the name nor the result, so it keeps the connection for as long as it can."""
    pool = scenario.start_agent(in_secret="keep_limit = 0").open(size=1)
    old = pool.user()
    assert pool("query", "SELECT 1 WHERE 1 = 1 OR GET_LOCK((SELECT 'job'), 0)") == "1"
    scenario.publish()
    wait_until("the pool to switch without an error", lambda: pool.user() != old)
    assert LOSS not in scenario.driver_log()
