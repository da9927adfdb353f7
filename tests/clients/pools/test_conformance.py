"""The pool rules of docs/PROTOCOL.md. Every test runs with every library, and with notesd if it can."""

import contextlib
import os
import socket
import statistics
import time

import pytest

from driver import DriverError, only
from scenario import UNLISTED, Firewall, SlowLogins, agent_without_keep, database_relay, new_password, pool_behind_relay, wait_until
from programs import Failed

on_postgresql = only(lambda driver, server: server == "postgresql")
with_library = only(lambda driver, server: driver.is_library)
on_mysql = only(lambda driver, server: server == "mysql")


# Rotation


def test_no_transaction_fails_in_20_rotations_and_an_agent_restart(scenario, time_limit):
    pool = scenario.start_agent().open()
    pool.start_load(workers=5, pause_ms=30)
    user, durations = scenario.wait_for_commit(), []
    for number in range(20):
        if number == 10:
            assert scenario.agent.stop() == 0
            assert scenario.wait_for_commit() == user
            scenario.agent.start()
        start = time.monotonic()
        scenario.publish()
        scenario.wait_until_retired()
        durations.append(time.monotonic() - start)
        user = scenario.wait_for_commit(other_than={user})
    assert pool.stop_load_without_failure() == scenario.rows()
    assert scenario.sql("SELECT COUNT(DISTINCT login) FROM ledger") == [["21"]]
    assert "may still use it" not in scenario.agent.log()
    time_limit("the median rotation", statistics.median(durations), 2)


@only(lambda driver, server: driver.closes_idle)
def test_idle_pool_rotates_without_traffic(scenario):
    pool = scenario.start_agent().open()
    old = pool.fill(3)
    scenario.publish()
    scenario.wait_until_retired()
    assert pool.fill(3) == scenario.users() != old


@with_library
def test_open_transaction_keeps_its_user_beside_another_pool_and_over_an_agent_restart(scenario):
    scenario.start_agent()
    pool, other = scenario.open(), scenario.open()
    old = pool.begin("long")
    pool.fill(2), other.fill(2)  # Their threads or event loops end, while that of the transaction goes on.
    version = scenario.publish()
    wait_until("both pools to switch", lambda: old not in (pool.user(), other.user()))
    scenario.wait_until_kept(version)
    scenario.restart_agent()
    scenario.wait_until_kept(version)
    pool("run", "long", scenario.insert)
    assert old in scenario.users()
    # The acknowledgement becomes due while the agent is down.
    assert scenario.agent.stop() == 0
    pool("commit", "long")
    scenario.wait_for_release("the old connections to close", lambda: old not in scenario.connected_users())
    scenario.agent.start()
    scenario.wait_until_retired()
    assert old not in scenario.users()


@only(lambda driver, server: driver.has_get)
def test_pool_does_not_acknowledge_for_a_plain_read(scenario):
    pool = scenario.start_agent().open()
    old = pool.user()
    assert pool("get") == old
    version = scenario.publish()
    holder = f"socket:{os.geteuid()}/{pool.name}"
    scenario.wait_for_release("the pool's acknowledgement", lambda: holder not in scenario.holders(version))
    assert scenario.holders(version) and old in scenario.users()


@only(lambda driver, server: server == "postgresql" and driver.closes_idle)
def test_pool_makes_room_for_the_test_login_on_a_full_server(scenario):
    pool = scenario.start_agent().open(size=2)
    old = pool.fill(2)
    ((vaults,),) = scenario.server.sql(f"SELECT COUNT(*) FROM pg_stat_activity WHERE usename = '{scenario.database}_vault'")
    scenario.server.sql(f"ALTER DATABASE {scenario.database} CONNECTION LIMIT {int(vaults) + 2}")
    version = scenario.publish()
    wait_until("the acknowledgement", lambda: not scenario.holders(version))
    scenario.server.sql(f"ALTER DATABASE {scenario.database} CONNECTION LIMIT -1")
    assert pool.user() not in old
    assert not scenario.was_denied()


# Long work


def start_with_short_grace(scenario):
    """Start the agent with a second secret, "clock", that has the same grace period."""
    clock = f'secret "clock" {{\n path = "{scenario.path}"\n grace = "15s"\n mint_burst = 100\n allow {{ user = "@UID" }}\n}}'
    return scenario.start_agent(grace="15s", more=clock)


@with_library
def test_transaction_outlives_the_grace_period_and_another_rotation(scenario):
    pool = start_with_short_grace(scenario).open()
    old = pool.begin("migration")
    scenario.wait_until_kept(scenario.publish())
    # The other secret's lease is replaced later, so its revocation shows that the grace period has passed.
    assert scenario.agent.ask("GET", "secrets/clock").status == 200
    scenario.publish("clock")
    second = wait_until("the pool to switch", lambda: {pool.user()} - {old})
    scenario.publish()
    wait_until("the pool to switch again", lambda: pool.user() not in {old, *second})
    requests = scenario.requests("keep")
    wait_until("the grace period to pass", lambda: scenario.status("clock")["state"] == "valid")
    wait_until("the request to be repeated", lambda: scenario.requests("keep") > requests)
    assert old in scenario.users()
    pool("run", "migration", scenario.insert)
    pool("commit", "migration")
    scenario.wait_until_retired()
    assert scenario.sql("SELECT login FROM ledger") == [[old], [old]]
    assert "may still use it" not in scenario.agent.log()


@with_library
def test_agent_names_the_consumer_whose_lease_it_revokes(scenario):
    pool = scenario.start_agent(grace="1s", in_secret="keep_limit = 0").open()
    old = pool.begin("migration")
    version = scenario.publish()
    warning = f"the lease of version {version} was revoked while consumer {os.geteuid()}/{pool.name} may still use it"
    wait_until("the warning", lambda: warning in scenario.agent.log())
    assert "\nleasekeeper_leases_ended_in_use_total 1\n" in scenario.agent.ask("GET", "metrics").text
    with contextlib.suppress(DriverError):
        pool("commit", "migration")
    pool.start_load()
    scenario.wait_for_commit(other_than={old})


@with_library
def test_pool_works_with_an_agent_that_lacks_the_keep_request(scenario):
    with agent_without_keep(scenario.start_agent()) as (relay, was_asked):
        pool = scenario.open(socket=relay)
        old = pool.begin("long")
        scenario.publish()
        wait_until("a keep request", was_asked.is_set)
        wait_until("the pool to switch", lambda: pool.user() != old)
        pool("run", "long", scenario.insert)
        pool("commit", "long")
        scenario.wait_until_retired()
        assert scenario.requests("keep") == 0
        scenario.close_pools()


# A driver that blocks


@with_library
@pytest.mark.slow
def test_statement_outlasts_the_grace_period_with_several_hosts(scenario):
    pool = start_with_short_grace(scenario).open(hosts=2)
    pool("query", scenario.insert)
    update = "UPDATE ledger SET login = 'updated' WHERE id = 1"
    old = pool.begin("lock")
    pool("run", "lock", update)
    pool("load", 1, 50, update)
    running = ("pg_stat_activity WHERE state = 'active' AND query" if scenario.is_postgresql
               else "information_schema.PROCESSLIST WHERE INFO")
    wait_until("the statement to wait for the lock", lambda: scenario.sql(f"SELECT 1 FROM {running} LIKE 'UPDATE ledger%'"))
    scenario.publish()
    assert scenario.agent.ask("GET", "secrets/clock").status == 200
    scenario.publish("clock")
    wait_until("the grace period to pass", lambda: scenario.status("clock")["state"] == "valid")
    assert old in scenario.users()
    wait_until("the pool to switch", lambda: pool.user() != old)
    pool("commit", "lock")
    assert pool.stop_load_without_failure()
    scenario.wait_until_retired()
    assert old not in scenario.users()


@pytest.mark.slow
def test_pool_rotates_after_a_firewall_has_dropped_its_idle_connections(scenario, driver):
    firewall = Firewall()
    with database_relay(scenario.start_agent(), firewall=firewall) as address:
        pool = scenario.open(**address)
        (old,) = pool.fill(3) | {pool.user()}
        wait_until("the acknowledgement", lambda: scenario.requests("ack"))
        idle_since = time.monotonic()
        if driver.is_library:
            pool.begin("busy")
        firewall.drop_idle(idle_since)
        version = scenario.publish()
        if driver.closes_idle:  # A query on a dropped connection would hang even without a rotation.
            wait_until("the pool to close its idle connections", firewall.are_all_stuck)
        if driver.is_library:
            scenario.restart_agent()  # The pool must now repeat its request.
            scenario.wait_until_kept(version)
            wait_until("the pool to switch", lambda: old not in pool.fill(2))
            pool("commit", "busy")
        scenario.wait_until_retired()
        assert pool.fill(3) == scenario.users() != {old}


# A new version that does not work


def check_old_version_stays(scenario, statements, is_refusal, repair=None):
    """The next users are created by statements and cannot log in. The statement repair cures one; without it, it is replaced."""
    pool = scenario.start_agent().open(size=4)
    old = pool.user()
    role = scenario.change_role(creation_statements=statements(scenario.change_role()["creation_statements"]))
    pool.start_load(workers=1)
    version = scenario.publish()
    scenario.wait_until_kept(version)
    if is_refusal:
        wait_until("a reject", scenario.was_denied)
    assert pool.fill(3) == {old}
    assert scenario.holders(version) and scenario.was_denied() == is_refusal
    scenario.change_role(**role)
    if not repair:
        scenario.request_rotation()

    def has_switched():
        for user in scenario.users() - {old} if repair else ():
            with contextlib.suppress(Failed):  # The agent may just have replaced that user.
                scenario.sql(repair.format(user))
        return pool.user() != old

    wait_until("the pool to switch", has_switched)
    scenario.wait_until_retired()
    pool.stop_load_without_failure()
    assert old not in scenario.users()


def test_version_with_a_wrong_password_is_rejected(scenario):
    check_old_version_stays(scenario, lambda role: [line.replace("{{password}}", "other") for line in role], is_refusal=True)


def test_version_that_works_late_is_adopted(scenario):
    """A lagging replica behaves like this."""
    lock, unlock = ('"{{name}}" NOLOGIN', "LOGIN") if scenario.is_postgresql else ("'{{name}}' ACCOUNT LOCK", "ACCOUNT UNLOCK")
    check_old_version_stays(scenario, lambda role: [*role, f"ALTER USER {lock}"], is_refusal=True, repair=f"ALTER USER {{}} {unlock}")


@on_postgresql
def test_version_that_pg_hba_refuses_is_rejected(scenario):
    check_old_version_stays(scenario, lambda role: [*role, f'GRANT {UNLISTED} TO "{{{{name}}}}"'], is_refusal=True,
                            repair=f"REVOKE {UNLISTED} FROM {{}}")


@on_postgresql
@pytest.mark.parametrize(("setting", "repair"), [
    pytest.param("SET local_preload_libraries = missing", "RESET local_preload_libraries", id="unknown_error"),
    pytest.param("CONNECTION LIMIT 0", "CONNECTION LIMIT -1", id="full")])
def test_version_that_fails_otherwise_is_neither_rejected_nor_acknowledged(scenario, setting, repair):
    check_old_version_stays(scenario, lambda role: [*role, f'ALTER ROLE "{{{{name}}}}" {setting}'], is_refusal=False,
                            repair=f"ALTER ROLE {{}} {repair}")


# A version that stops working


@pytest.mark.parametrize("sessions", ["ended", "left_open"])
def test_pool_recovers_from_a_revocation_behind_the_agent(scenario, sessions, time_limit):
    # As in Vault's own examples, the table is granted directly, and the sessions of a dropped user only lose their privileges.
    if sessions == "left_open" and scenario.is_postgresql:
        scenario.change_role(
            creation_statements=["""CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}'""",
                                 'GRANT ALL ON ledger, ledger_id_seq TO "{{name}}"'],
            revocation_statements=['REVOKE ALL ON ledger, ledger_id_seq FROM "{{name}}"', 'DROP ROLE "{{name}}"'])
    elif sessions == "left_open":
        scenario.change_role(creation_statements=["CREATE USER '{{name}}' IDENTIFIED BY '{{password}}'",
                                                  f"GRANT ALL ON {scenario.database}.{scenario.table} TO '{{{{name}}}}'"],
                             revocation_statements=["DROP USER IF EXISTS '{{name}}'"])
    pool = scenario.start_agent().open()
    (old,) = pool.fill(3)  # A full pool has no reason to log in.
    pool.start_load()
    scenario.wait_for_commit()
    start = time.monotonic()
    scenario.vault.write(f"sys/leases/revoke-prefix/{scenario.path}", {"sync": True})
    if sessions == "ended":
        scenario.end_sessions(old)
    scenario.wait_for_commit(other_than={old})  # The agent's own lookup would take over 10 minutes.
    time_limit("the recovery", time.monotonic() - start, 5)


def test_pool_starts_although_the_current_version_is_revoked(scenario):
    (old,) = scenario.start_agent().users()
    scenario.vault.write(f"sys/leases/revoke-prefix/{scenario.path}", {"sync": True})
    scenario.open().start_load()
    scenario.wait_for_commit(other_than={old})


@on_mysql
def test_pool_starts_although_the_password_has_expired(scenario):
    (old,) = scenario.start_agent().users()
    scenario.sql(f"ALTER USER {old} PASSWORD EXPIRE")
    scenario.open().start_load()
    scenario.wait_for_commit(other_than={old})


@pytest.mark.slow
def test_outage_causes_no_reject_although_the_user_has_the_name_of_the_host(scenario):
    def hang_up():
        attempts.append(time.monotonic())
        return False

    attempts = []
    start_with_kv(scenario, {"username": scenario.host, "password": new_password()})
    with database_relay(scenario, hang_up) as address:
        scenario.open(**address).start_load(workers=1, pause_ms=200)
        wait_until("several steps of the retry schedule", lambda: attempts and attempts[-1] - attempts[0] > 3)
        assert scenario.requests("reject") == 0


def test_locked_expired_and_dropped_users_are_replaced_although_their_leases_are_valid(scenario, time_limit):
    if scenario.is_postgresql:
        statements = "ALTER ROLE {} NOLOGIN", "ALTER ROLE {} VALID UNTIL '2000-01-01'", "DROP ROLE {}"
    else:
        statements = "ALTER USER {} ACCOUNT LOCK", "ALTER USER {} PASSWORD EXPIRE", "DROP USER {}"
        scenario.change_role(revocation_statements=["DROP USER IF EXISTS '{{name}}'"])
    scenario.start_agent().open().start_load()
    user = scenario.wait_for_commit()
    wait_until("the acknowledgement", lambda: scenario.requests("ack"))
    for statement in statements:
        start = time.monotonic()
        version = scenario.status()["version"]
        scenario.sql(statement.format(user))
        # A login that was in progress may leave a session, so they are ended until the agent has reacted.
        wait_until("a replacement", lambda old=user, seen=version: scenario.end_sessions(old) or scenario.status()["version"] != seen)
        user = scenario.wait_for_commit(other_than={user})
        time_limit(f"the recovery from {statement}", time.monotonic() - start, 5)
        scenario.wait_until_retired()


@on_mysql
def test_expired_user_is_replaced_while_logins_overlap(scenario):
    """MariaDB accepts these logins, and fails only their statements."""
    scenario.start_agent()
    with database_relay(scenario, SlowLogins(0.2).admit) as address:
        scenario.open(**address, size=12, reuse="no").start_load(workers=12, pause_ms=20)
        user = scenario.wait_for_commit()
        wait_until("the acknowledgement", lambda: scenario.requests("ack"))
        version = scenario.status()["version"]
        scenario.sql(f"ALTER USER {user} PASSWORD EXPIRE")
        wait_until("a replacement", lambda: scenario.end_sessions(user) or scenario.status()["version"] != version)
        scenario.wait_for_commit(other_than={user})


def test_missing_privilege_does_not_replace_a_valid_lease(scenario):
    pool = scenario.start_agent().open()
    old = pool.user()

    def fail_and_count_rejects():
        with pytest.raises(DriverError, match="denied"):
            pool("query", f"SELECT 1 FROM {'pg_authid' if scenario.is_postgresql else 'mysql.user'}")
        return scenario.requests("reject") >= 2

    wait_until("two requests to look up the lease", fail_and_count_rejects)
    assert not scenario.was_denied()
    assert {pool.user()} == scenario.users() == {old}


# Accounts that outlive their passwords


def start_with_kv(scenario, data):
    """Start the agent with the secret "db" in KV, and return its path."""
    scenario.path = scenario.write_static_secrets({"db": data})["db"]
    scenario.start_agent()
    return scenario.path


def outlast_proof():
    """A password is proven for 1 s after a login, and nothing outside the pool shows when that has passed."""
    time.sleep(1.1)


def start_with_static_role(scenario):
    """Start the agent with a static role as the secret "db", and return its user."""
    user, _ = scenario.create_account()
    scenario.vault.write(f"{scenario.mount}/static-roles/fixed", {"db_name": "db", "username": user, "rotation_period": "24h"})
    scenario.path = f"{scenario.mount}/static-creds/fixed"
    scenario.start_agent()
    return user


@on_mysql
def test_overloaded_pool_overlaps_slow_logins_and_fails_no_transaction(scenario, driver):
    user, logins = start_with_static_role(scenario), SlowLogins(0.2)
    with database_relay(scenario, logins.admit) as address:
        pool = scenario.open(**address, size=24, reuse="no")
        assert pool.user() == user
        pool.start_load(workers=24, pause_ms=20)  # With serial logins, each worker would wait for over 4 s.
        if driver.is_library and driver.parallel_logins:
            wait_until("three logins to overlap", lambda: logins.have_overlapped(3))
        wait_until("two commits for each worker", lambda: scenario.rows() >= 48)
        pool.stop_load_without_failure()


@on_mysql
def test_two_busy_pools_do_not_lock_a_static_role(scenario):
    user, logins = start_with_static_role(scenario), SlowLogins(0.1)
    with database_relay(scenario, logins.admit) as address:
        pools = [scenario.open(**address, reuse="no") for _ in range(2)]
        for pool in pools:
            assert pool.user() == user
        assert scenario.agent.stop() == 0  # No login with the new password can reset the server's count.
        for pool in pools:
            pool.start_load(workers=3, pause_ms=0)
        wait_until("the load", lambda: scenario.rows() >= 12)
        scenario.vault.write(f"{scenario.mount}/rotate-role/fixed")
        scenario.end_sessions(user)
        wait_until("a failed login of each pool", lambda: scenario.failed_logins(user) >= 2)
        time.sleep(1)  # The logins in progress fail too. A stall can only make this check weaker.
        failures, last = scenario.failed_logins(user), logins.arrivals[-12:]
        # If the last two logins of each worker took less than 1 s in all, none has waited long enough to overlap.
        if failures >= 5 and last[-1] - last[0] >= 1:
            pytest.skip("the machine stalled, so the pools were overloaded and needed lockout_limit")
        assert failures < 5
        scenario.agent.start()
        assert scenario.wait_for_commit() == user


def test_outdated_password_does_not_lock_a_static_role(scenario):
    user = start_with_static_role(scenario)
    pool = scenario.open(size=8)
    assert pool.user() == user
    assert scenario.agent.stop() == 0
    scenario.vault.write(f"{scenario.mount}/rotate-role/fixed")
    scenario.end_sessions(user)
    pool.start_load(workers=8)
    wait_until("a failed login", lambda: scenario.failed_logins(user))
    if not scenario.is_postgresql:
        deadline = time.monotonic() + 5  # A stall can only make this check weaker.
        wait_until("5 s of retries", lambda: scenario.failed_logins(user) > 4 or time.monotonic() > deadline)
        assert scenario.failed_logins(user) <= 4
    scenario.agent.start()
    assert scenario.wait_for_commit() == user
    # Now only the pool's reject can tell the agent about the change.
    version = scenario.status()["version"]
    scenario.vault.write(f"{scenario.mount}/rotate-role/fixed")
    wait_until("the agent to reread the role", lambda: scenario.end_sessions(user) or scenario.status()["version"] != version)
    assert scenario.wait_for_commit() == user


def test_password_that_reaches_kv_first_does_not_lock_the_account(scenario):
    (user, password), later = scenario.create_account(), new_password()
    path = start_with_kv(scenario, {"user": user, "password": password})
    pool = scenario.open()
    assert pool.user() == user
    scenario.vault.write(path, {"user": user, "password": later})
    scenario.publish()
    wait_until("more failed logins than the account allows in a row", lambda: scenario.failed_logins(user) > 5)
    scenario.end_sessions(user)
    pool.start_load()
    assert scenario.wait_for_commit() == user
    acknowledgements = scenario.requests("ack")
    scenario.set_password(user, later)
    scenario.wait_for_release("the acknowledgement", lambda: scenario.requests("ack") > acknowledgements)
    assert scenario.wait_for_commit() == user


def heal_after_three_wrong_passwords(scenario):
    """Return the seconds from the database's repair to the first commit."""
    (user, _), password = scenario.create_account(), new_password()
    start_with_kv(scenario, {"username": user, "password": password})
    version = scenario.status()["version"]
    scenario.open().start_load()
    wait_until("three failed logins", lambda: scenario.failed_logins(user) >= 3)
    scenario.set_password(user, password)
    start = time.monotonic()
    assert scenario.wait_for_commit() == user
    assert scenario.status()["version"] == version
    return time.monotonic() - start


@on_postgresql
def test_pool_recovers_promptly_when_the_database_heals_and_the_secret_does_not_change(scenario):
    assert heal_after_three_wrong_passwords(scenario) < 30  # The retry is due after 2 s; MySQL's pause would be 60 s.


@on_mysql
@pytest.mark.slow
def test_pool_recovers_when_the_database_heals_and_the_secret_does_not_change(scenario, time_limit):
    time_limit("the recovery", heal_after_three_wrong_passwords(scenario), 66)


@on_mysql
@pytest.mark.slow
def test_pool_stops_before_the_lockout_limit_until_the_secret_changes(scenario):
    user, password = scenario.create_account()
    path = start_with_kv(scenario, {"username": user, "password": new_password()})
    scenario.open(lockout_limit=2).start_load()
    wait_until("the error", lambda: "waiting for a new version" in scenario.driver_log())
    wait_until("rejects beyond the first pause", lambda: scenario.requests("reject") >= 7)
    assert scenario.failed_logins(user) == 1
    scenario.vault.write(path, {"username": user, "password": password})
    assert scenario.wait_for_commit() == user


def check_pool_passes_a_hung_login(scenario, time_limit, is_test):
    user, password = scenario.create_account()
    path = start_with_kv(scenario, {"username": user, "password": password})
    with pool_behind_relay(scenario) as (pool, hang_next_login, hangs):
        pool.fill(3)  # A full pool has no reason to log in.
        outlast_proof()
        hang_next_login()
        if is_test:
            scenario.vault.write(path, {"username": user, "password": password, "comment": "new"})
            scenario.publish()
            wait_until("the test login", hangs.is_set)
        scenario.end_sessions(user)
        pool.start_load()
        wait_until("a login to hang", hangs.is_set)
        start = time.monotonic()
        assert scenario.wait_for_commit() == user
        seconds = time.monotonic() - start
    assert seconds < 20  # The libraries abandon the hung login after 30 s at the earliest.
    time_limit("the delay", seconds, 3)


@only(lambda driver, server: driver.parallel_logins)
def test_other_logins_proceed_while_one_login_hangs(scenario, time_limit):
    check_pool_passes_a_hung_login(scenario, time_limit, is_test=False)


@pytest.mark.slow
def test_other_logins_proceed_while_a_test_login_hangs(scenario, time_limit):
    check_pool_passes_a_hung_login(scenario, time_limit, is_test=True)


def test_pool_withdraws_its_reject_and_ignores_an_incomplete_version(scenario):
    user, password = scenario.create_account()
    path = start_with_kv(scenario, {"username": user, "password": password})
    pool = scenario.open()
    pool.start_load(workers=1)
    scenario.wait_for_commit()
    wait_until("the acknowledgement", lambda: scenario.requests("ack"))
    scenario.sql(f"ALTER USER {user} {'NOLOGIN' if scenario.is_postgresql else 'ACCOUNT LOCK'}")
    wait_until("a reject", lambda: scenario.end_sessions(user) or scenario.was_denied())
    acknowledgements = scenario.requests("ack")
    scenario.sql(f"ALTER USER {user} {'LOGIN' if scenario.is_postgresql else 'ACCOUNT UNLOCK'}")
    wait_until("another acknowledgement", lambda: scenario.requests("ack") > acknowledgements)

    start = len(scenario.driver_log())
    scenario.vault.write(path, {"password": password})
    scenario.publish()
    wait_until("a log line that names the missing field", lambda: "username" in scenario.driver_log()[start:])
    scenario.end_sessions(user)
    assert scenario.wait_for_commit() == user


# Starting


@with_library
def test_credentials_in_the_url_are_never_used(scenario, driver):
    user, password = scenario.create_account()
    scenario.start_agent()
    if driver.overrides_url:
        assert {scenario.open(url_user=user, url_password=password).user()} == scenario.users()
        assert "remove" in scenario.driver_log()
    else:
        with pytest.raises(DriverError, match="remove"):
            scenario.open(url_user=user, url_password=password).user()


def test_error_names_an_unknown_secret(scenario):
    with pytest.raises(DriverError, match="misspelt"):
        scenario.start_agent().open(secret="misspelt").user()


def test_pool_waits_for_an_agent_that_starts_later(scenario):
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(scenario.socket)  # The socket of an agent that has died refuses connections.
        pool = scenario.open()
        pool.start_load(workers=1)
        listener.listen()
        listener.settimeout(120)
        listener.accept()[0].close()
    os.unlink(scenario.socket)
    scenario.start_agent().wait_for_commit()
    pool.stop_load_without_failure()
