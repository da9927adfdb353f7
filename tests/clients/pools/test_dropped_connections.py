"""The last query of a retired connection gets no response if a firewall has dropped it. That must not hold up a request for long."""

import time

from driver import only
from scenario import Firewall, database_relay, wait_until
from test_locks import LOSS, can_hold_locks, wait_for_the_switch
from test_unseen_locks import assert_lock_survives_until_released, create_routine

NO_RESPONSE = "did not respond"


@only(lambda driver, server: can_hold_locks(driver))
def test_request_succeeds_soon_while_a_dropped_connection_is_retired(scenario, driver, time_limit):
    firewall = Firewall()
    with database_relay(scenario.start_agent(), firewall=firewall) as address:
        pool = scenario.open(size=1, **address)
        old = pool.user()
        wait_until("the acknowledgement", lambda: scenario.requests("ack"))
        firewall.drop_idle(time.monotonic())
        scenario.publish()
        if driver.closes_idle or scenario.is_postgresql:
            wait_until("the last query", firewall.are_all_stuck)
        else:  # The request itself runs the last query.
            wait_for_the_switch(scenario)
        start = time.monotonic()
        assert pool.user() != old
        time_limit("the request", time.monotonic() - start, 2)
        scenario.wait_until_retired()
        assert scenario.driver_log().count(NO_RESPONSE) == 1
        assert LOSS not in scenario.driver_log()


@only(lambda driver, server: driver.only_in)
def test_connection_that_responds_keeps_the_lock_of_a_stored_routine(scenario):
    """test_unseen_locks.py does the same for the other drivers."""
    statement = create_routine(scenario)
    assert_lock_survives_until_released(scenario, scenario.start_agent().open(size=1), statement)
    assert NO_RESPONSE not in scenario.driver_log()
