"""The agent changes under a running pool. These are the libraries' rows of tests/integration/agent/host/test_changes.py."""

import re
import shutil
import signal
import time

import pytest

from driver import only
from scenario import wait_until


def agent_crashes_and_loses_its_state(scenario):
    scenario.agent.stop(signal.SIGKILL)
    shutil.rmtree(scenario.agent.state)
    scenario.agent.start()


def access_is_withdrawn_during_a_rotation(scenario):
    """The agent's health stays ok, so the library must log the refusal."""
    agent, start = scenario.agent, len(scenario.driver_log())
    assert agent.edit('allow { user = "', 'allow { user = "9').ask("POST", "reload").status == 200
    wait_until("the library to log the refusal", lambda: re.search("permission denied|allow block", scenario.driver_log()[start:]))
    scenario.publish()
    agent.write_config()
    assert agent.ask("POST", "reload").status == 200


# Neither change depends on the database, so one server is enough.
@only(lambda driver, server: driver.is_library and server == driver.servers[0])
@pytest.mark.parametrize(("change", "seconds"), [(agent_crashes_and_loses_its_state, 5), (access_is_withdrawn_during_a_rotation, 10)])
def test_pool_moves_to_the_new_user_without_a_failure(scenario, time_limit, change, seconds):
    pool = scenario.start_agent().open()
    pool.start_load(workers=1)
    user = scenario.wait_for_commit()
    change(scenario)
    start = time.monotonic()
    scenario.wait_for_commit(other_than={user})
    time_limit("moving to the new user", time.monotonic() - start, seconds)
    pool.stop_load_without_failure()
