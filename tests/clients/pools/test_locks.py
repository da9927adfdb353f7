"""Pool rule 9: a rotation does not release an advisory lock, and a released lock does not delay a rotation."""

import contextlib

import pytest

from driver import DriverError, only

LOSS = "the advisory lock is lost"


def can_hold_locks(driver):
    """With NullPool, a lock ends with its transaction, whether or not the pool is managed."""
    return driver.is_library and driver.name != "sqlalchemy-loops"


with_library = only(lambda driver, server: can_hold_locks(driver))
on_postgresql = only(lambda driver, server: can_hold_locks(driver) and server == "postgresql")
on_mysql = only(lambda driver, server: can_hold_locks(driver) and server == "mysql")


def take(scenario):
    return "SELECT PG_Try_Advisory_Lock(1)::int" if scenario.is_postgresql else "SELECT Get_Lock(CONCAT(DATABASE(), '.job'), 0)"


def release(scenario):
    return "SELECT pg_advisory_unlock(1)::int" if scenario.is_postgresql else "SELECT RELEASE_LOCK(CONCAT(DATABASE(), '.job'))"


def is_held(scenario):
    return scenario.sql(take(scenario)) == [["0"]]


def rotate_and_assert_the_lock_survives(scenario, pool, old):
    scenario.wait_until_kept(scenario.publish())
    wait_for_the_switch(scenario)
    assert [pool.user() for _ in range(3)] == [old] * 3
    assert is_held(scenario)


def assert_loss_precedes_the_switch(scenario, pool, old):
    """Exactly one query reports the loss, and none has succeeded on a new connection before it."""
    with contextlib.suppress(DriverError):
        pool.user()
    assert old not in [pool.user() for _ in range(3)]
    (position,) = [index for index, result in enumerate(pool.history) if LOSS in result]
    assert {result for result in pool.history[:position] if not result.startswith("error: ")} <= {old}
    assert LOSS in scenario.driver_log()


def wait_for_the_switch(scenario):
    """A pool does not report that its test has passed. A pool that starts later takes at least as long for two logins."""
    later = scenario.open(size=1)
    later.user()
    scenario.pools.pop()("close")
    scenario.open(size=1).user()


@with_library
def test_lock_survives_a_rotation_until_it_is_released(scenario):
    pool = scenario.start_agent().open(size=1)
    old = pool.user()
    assert pool("query", take(scenario)) == "1"
    rotate_and_assert_the_lock_survives(scenario, pool, old)
    assert pool("query", release(scenario)) == "1"
    scenario.wait_until_retired()
    assert pool.user() != old


@with_library
def test_lock_that_is_taken_during_a_rotation_survives(scenario):
    pool = scenario.start_agent().open(size=1)
    pool.begin("job")
    scenario.wait_until_kept(scenario.publish())
    wait_for_the_switch(scenario)
    assert pool("run", "job", take(scenario)) == "1"
    pool("commit", "job")
    if scenario.program.driver.closes_idle:  # Otherwise the connection ends with the transaction's thread.
        pool.user()
        assert is_held(scenario)
        assert pool("query", release(scenario)) == "1"
    scenario.wait_until_retired()


@with_library
def test_released_refused_and_merely_mentioned_locks_do_not_delay_a_rotation(scenario):
    scenario.start_agent()
    pool, other = scenario.open(size=1), scenario.open(size=1)
    assert (other("query", take(scenario)), pool("query", take(scenario)), other("query", release(scenario))) == ("1", "0", "1")
    pool("query", "SELECT 'get_lock(x, 0)' AS advisory_lock")
    scenario.publish()
    scenario.wait_until_retired()


@with_library
def test_saturated_pool_that_locks_in_each_transaction_rotates(scenario):
    pool = scenario.start_agent().open(size=1)
    old = pool.user()
    pool("load", 3, 0, f"SELECT ({take(scenario)}) + ({release(scenario)})")
    scenario.publish()
    scenario.wait_until_retired()
    assert old not in scenario.users()
    assert pool.stop_load_without_failure()


@on_postgresql
def test_lock_survives_a_failed_check_and_is_checked_again(scenario):
    pool = scenario.start_agent().open(size=1)
    old = pool.user()
    scenario.sql("REVOKE SELECT ON pg_locks FROM PUBLIC")
    assert pool("query", take(scenario)) == "1"
    rotate_and_assert_the_lock_survives(scenario, pool, old)
    assert pool("query", release(scenario)) == "1"
    scenario.sql("GRANT SELECT ON pg_locks TO PUBLIC")
    scenario.wait_until_retired()


@on_mysql
def test_lock_with_a_computed_name_survives_among_many_others(scenario):
    pool = scenario.start_agent().open(size=1)
    old = pool.user()
    name = "(SELECT CONCAT(DATABASE(), '.job'))"
    assert pool("query", f"SELECT GET_LOCK({name}, 0)") == "1"
    pool("query", "SELECT " + " + ".join(f"GET_LOCK('item{n}', 0) + RELEASE_LOCK('item{n}')" for n in range(100)))
    rotate_and_assert_the_lock_survives(scenario, pool, old)
    assert pool("query", f"SELECT RELEASE_LOCK({name})") == "1"
    scenario.wait_until_retired()


@on_mysql
def test_release_of_a_refused_lock_does_not_hide_one_that_is_held(scenario):
    scenario.start_agent()
    pool, other = scenario.open(size=1), scenario.open(size=1)
    old = pool.user()
    held, refused = (f"(SELECT CONCAT(DATABASE(), '.{name}'))" for name in ("job", "other"))
    assert other("query", f"SELECT GET_LOCK({refused}, 0)") == "1"
    assert [pool("query", f"SELECT {call}") for call in
            (f"GET_LOCK({held}, 0)", f"GET_LOCK({refused}, 0)", f"RELEASE_LOCK({refused})")] == ["1", "0", "0"]
    rotate_and_assert_the_lock_survives(scenario, pool, old)


@with_library
@pytest.mark.parametrize("cause", ["keep_limit", "operator"])
def test_lock_is_given_up_with_an_error_when_its_version_cannot_be_kept(scenario, cause):
    """The revocation leaves the session open, so only the pool can end it."""
    drop = 'DROP ROLE IF EXISTS "{{name}}"' if scenario.is_postgresql else "DROP USER IF EXISTS '{{name}}'"
    scenario.change_role(revocation_statements=[drop])
    pool = scenario.start_agent(in_secret="keep_limit = 0" if cause == "keep_limit" else "").open(size=1)
    old = pool.user()
    leases = f"sys/leases/lookup/{scenario.path}"
    (lease,) = scenario.vault.call("LIST", leases)["data"]["keys"]
    assert pool("query", take(scenario)) == "1"
    version = scenario.publish()
    if cause == "operator":
        scenario.wait_until_kept(version)
        scenario.vault.write("sys/leases/revoke", {"lease_id": f"{scenario.path}/{lease}", "sync": True})
        scenario.restart_agent()  # The agent then looks up the lease, and the pool repeats its request at once.

    scenario.wait_for_release("the lock to be released", lambda: not is_held(scenario))
    assert_loss_precedes_the_switch(scenario, pool, old)
    scenario.wait_until_retired()
