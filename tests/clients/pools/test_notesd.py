"""notesd has no long transactions, so these tests reach its keep requests through a version that does not work."""

from driver import only
from scenario import agent_without_keep, wait_until

with_notesd = only(lambda driver, server: driver.name == "notesd")
CREATE = "CREATE USER '{{name}}' IDENTIFIED BY '{{password}}'"


@with_notesd
def test_working_user_is_kept_over_an_agent_restart_while_new_users_lack_a_grant(scenario):
    pool = scenario.start_agent().open()
    old = pool.user()
    role = scenario.change_role(creation_statements=[CREATE])
    version = scenario.publish()
    scenario.wait_until_kept(version)
    scenario.restart_agent()
    scenario.wait_until_kept(version)
    assert pool.user() == old
    scenario.change_role(**role)
    scenario.publish()
    wait_until("the old user to be dropped", lambda: old not in scenario.users())
    assert pool.user() != old


@with_notesd
def test_refused_keep_request_is_logged(scenario):
    with agent_without_keep(scenario.start_agent()) as (relay, _):
        pool = scenario.open(socket=relay)
        old = pool.user()
        scenario.change_role(creation_statements=[CREATE])
        version = scenario.publish()
        wait_until("the warning", lambda: f"db: the agent refused to keep version {version}" in scenario.driver_log())
        assert pool.user() == old
        scenario.close_pools()


@with_notesd
def test_user_that_loses_its_grants_is_replaced(scenario):
    scenario.change_role(creation_statements=[CREATE, f"GRANT ALL ON {scenario.database}.notes TO '{{{{name}}}}'"])
    scenario.start_agent().open().start_load()
    old = scenario.wait_for_commit()
    scenario.sql(f"REVOKE ALL PRIVILEGES, GRANT OPTION FROM {old}")
    scenario.wait_for_commit(other_than={old})
