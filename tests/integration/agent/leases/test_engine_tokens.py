"""Rules 6, 7, 15: leases and tokens that end or are taken away behind the agent's back, and tokens of each sort."""

import os
import subprocess
import time

import pytest

from lease_support import (BEFORE_LOGIN_RETRY, CALM, Made, accessor, put_file, set_role, token_lives, under_load, user_of, versions,
                           wait_for_log, wait_for_only_user, wait_for_other_version)
from revocations import assert_token_was_revoked, assert_user_was_revoked
from servers import wait_until
from daemons import bin_dir, policy_text

import provision

FRESH = 15  # seconds from the loss to fresh credentials; rule_15_reject_asks_at_once in tests/sim has the exact time


def start_app_that_waits(stand):
    stand.provision(**CALM).start_agent()
    stand.start_app("--db-wait", f"{FRESH}s")


def wait_for_fresh(stand, user, version):
    """The app works with another database user, and that is soon enough."""
    began = time.monotonic()
    wait_for_other_version(stand, version)  # not by a peer: its start would count
    wait_until("the app to write", lambda: stand.app.ask("POST", "/api/v1/notes", {"text": "fresh"}).status == 201, 30)
    assert time.monotonic() - began < FRESH
    assert user_of(stand) != user


@pytest.mark.fault(7)
def test_leases_revoked_by_prefix(stand):
    """The app notices first; no request fails, and one lease is made."""
    start_app_that_waits(stand)
    user, before, made = user_of(stand), versions(stand), Made(stand)
    with under_load(stand, "prefix"):
        stand.vault.write("sys/leases/revoke-prefix/" + stand.names.creds_path, {"sync": True})
        wait_for_fresh(stand, user, before["db"])
        wait_for_only_user(stand, user_of(stand))
    assert (made.logins(), made.leases()) == (0, 1)
    after = versions(stand)
    assert (after["dbinfo"], after["tls"]) == (before["dbinfo"], before["tls"])


@pytest.mark.ci("it limits the recovery time")
def test_a_database_user_dropped_by_hand(stand):
    """Vault does not notice, the lease lives on: the app's second word is enough."""
    start_app_that_waits(stand)
    user, before, made = user_of(stand), versions(stand), Made(stand)
    with under_load(stand, "dropped"):
        stand.mariadb.sql(f"DROP USER '{user}'@'%'")
        stand.mariadb.kill_user(user)
        wait_for_fresh(stand, user, before["db"])
    assert (made.logins(), made.leases()) == (0, 1)


@pytest.mark.fault(7)
def test_a_revocation_that_nobody_reports_is_noticed(stand):
    """Rule 15: no app uses it, and the look-up finds that it is gone."""
    stand.provision(**CALM).start_agent(db_extra='verify = "2s"')
    user, made = user_of(stand), Made(stand)
    stand.vault.write("sys/leases/revoke-prefix/" + stand.names.creds_path, {"sync": True})
    wait_until("another user", lambda: stand.agent.health() == 200 and user_of(stand) != user, step=0.1)
    assert (made.logins(), made.leases()) == (0, 1)


@pytest.mark.fault(5)
@pytest.mark.ci("it limits the recovery time")
def test_the_token_revoked(stand):
    """Its lease dies with it: one login, one lease, no failed request; the certificate keeps its version."""
    start_app_that_waits(stand)
    user, before, old, made = user_of(stand), versions(stand), accessor(stand), Made(stand)
    with under_load(stand, "token-revoked"):
        stand.vault.write("auth/token/revoke-accessor", {"accessor": old})
        wait_for_fresh(stand, user, before["db"])
    after = versions(stand)
    assert (made.logins(), made.leases()) == (1, 1)
    assert (after["dbinfo"], after["tls"]) == (before["dbinfo"], before["tls"])
    assert token_lives(stand, accessor(stand)) and not token_lives(stand, old)


def test_a_renewed_token_moves_the_end_that_readers_are_told(stand):
    """It ends before its lease does: what is said moves with it, on the socket, to who watches and as Vault."""
    stand.provision(**CALM, token_ttl="16s").start_agent()
    first = stand.secret("db")
    watch = stand.watch("db", consumer="watcher")
    moved = wait_until("an end behind the first", lambda: stand.secret("db")["expires_at"] > first["expires_at"], step=0.1)
    assert moved and stand.secret("db")["version"] == first["version"]
    wait_until("the word of it", lambda: watch.of("lease", "db"))
    answer = stand.app_peer.ask(stand.agent.socket, "GET", "/v1/" + stand.names.creds_path)
    assert 0 < answer.json()["lease_duration"] <= 16


def test_explain_names_the_token_that_limits_a_lease(stand):
    stand.provision(**CALM, token_ttl="60s").start_agent()
    command = [f"{bin_dir()}/leasekeeper", "-socket", stand.agent.socket, "explain", "db"]
    text = subprocess.run(command, capture_output=True, text=True, check=True, timeout=60).stdout
    assert "limited by the agent's Vault token" in text
    assert "next: renew" in text and "the Vault token that owns the lease" in text


def test_the_token_at_its_max_ttl(stand):
    """It is replaced before it ends: one login, one lease a dynamic secret; the old one is revoked."""
    stand.provision(**CALM, token_ttl="20s", token_max_ttl="30s")  # the first renewal is capped, and leaves 16 s or more
    stand.start_agent(grace="1s")
    stand.start_app()
    before, old, made = versions(stand), accessor(stand), Made(stand)
    with under_load(stand, "max-ttl"):
        wait_until("another token", lambda: accessor(stand) != old, step=0.05)
        wait_until("the old one to be gone", lambda: not token_lives(stand, old), step=0.05)
        assert_token_was_revoked(stand.bao, old)
        assert (made.logins(), made.leases()) == (1, 1)
    after = versions(stand)
    assert after["db"] != before["db"]
    assert (after["dbinfo"], after["tls"]) == (before["dbinfo"], before["tls"])


@pytest.mark.fault(12)
def test_a_batch_token(stand):
    """It cannot be renewed and caps its leases: another login at 2/3 of its life, and nothing fails."""
    stand.provision(**CALM, token_ttl="24s", token_max_ttl="24s")
    set_role(stand, token_type="batch")
    began = time.monotonic()
    stand.start_agent(grace="1s")
    stand.start_app()
    before, made = versions(stand), Made(stand)
    (user,) = stand.users()
    with under_load(stand, "batch"):
        wait_for_other_version(stand, before["db"])
        assert time.monotonic() - began > 12
        wait_for_only_user(stand, user_of(stand))
        assert (made.logins(), made.leases()) == (1, 1)  # here: the next login comes in 14 s
    assert_user_was_revoked(stand.bao, user)
    assert versions(stand)["tls"] == before["tls"]
    assert not made.asked("auth/token/renew-self")


def test_a_periodic_token_is_renewed_for_ever(stand):
    """Its max_ttl does not bind it, its leases stay."""
    stand.provision(**CALM, token_ttl="16s", token_max_ttl="17s")
    set_role(stand, token_period="16s")
    stand.start_agent()
    before, made = versions(stand), Made(stand)
    wait_until("a renewal after max_ttl", lambda: len(made.asked("auth/token/renew-self")) >= 2, step=0.1)
    assert (made.logins(), made.leases()) == (0, 0)
    assert versions(stand) == before
    assert user_of(stand) in stand.users()


@pytest.mark.fault(12, recovers=False)
def test_a_token_for_a_few_uses_is_refused_with_a_clear_word(stand):
    stand.provision(**CALM)
    set_role(stand, token_num_uses=10)
    agent, made = stand.make_agent(), Made(stand)
    agent.start(ready=False)
    wait_until("the refusal in the status", lambda: agent.health() == 503
               and "token_num_uses = 0" in agent.status()["token"]["error"], step=0.1)
    assert "limited to 10 uses" in agent.status()["token"]["error"]
    assert (made.logins(), made.leases()) == (1, 0)


def start_refused(stand, wrong):
    """An agent whose file `wrong` holds another identifier, refused at its first login. Return: (agent, what is right, made)."""
    stand.provision(**CALM)
    agent, made = stand.make_agent(wrapped=False), Made(stand)
    agent.write_config()
    agent.write_credentials()
    with open(os.path.join(agent.conf, wrong), encoding="ascii") as f:
        right = f.read()
    put_file(agent, wrong, "11111111-2222-3333-4444-555555555555")
    agent.launch()
    wait_for_log(agent, "invalid role or secret ID")
    return agent, right, made


def test_a_secret_id_file_that_changes_after_a_refusal_is_used_at_once(stand):
    """Rule 8: refused ones are not repeated, new ones do not wait."""
    agent, _, made = start_refused(stand, "secret-id")
    put_file(agent, "secret-id", provision.secret_id(stand.vault, stand.names))
    agent.wait_ready(BEFORE_LOGIN_RETRY)
    assert (made.logins(), made.leases()) == (1, 1)


def test_a_role_id_file_that_is_corrected_after_a_refusal_is_used_at_once(stand):
    """Rule 8: the role-id is as easily wrong as the secret-id, and Vault does not say which of them was."""
    agent, right, made = start_refused(stand, "role-id")
    put_file(agent, "role-id", right)
    agent.wait_ready(BEFORE_LOGIN_RETRY)
    assert (made.logins(), made.leases()) == (1, 1)


def set_policy(stand, without):
    """The whole policy less one path."""
    lines = [line for line in policy_text(stand.names).splitlines() if f'path "{without}"' not in line]
    stand.vault.call("PUT", f"sys/policies/acl/{stand.names.policy}", {"policy": "\n".join(lines)})


@pytest.mark.fault(6)
def test_a_token_that_may_not_renew_itself_is_replaced_before_it_ends(stand):
    """Rules 6, 7: the token lives, its policy forbids that one path: another login in time, and nothing fails."""
    stand.provision(**CALM, token_ttl="20s", token_max_ttl="1h")
    set_policy(stand, without="auth/token/renew-self")
    stand.start_agent(grace="1s")
    stand.start_app()
    before, old, made = versions(stand), accessor(stand), Made(stand)
    with under_load(stand, "no-renew-self"):
        wait_until("another token", lambda: accessor(stand) != old, step=0.05)
        wait_for_other_version(stand, before["db"])
        wait_until("the old one to be gone", lambda: not token_lives(stand, old), step=0.05)
        assert_token_was_revoked(stand.bao, old)
        assert (made.logins(), made.leases()) == (1, 1)
    wait_for_log(stand.agent, 'path "auth/token/renew-self"')
    assert versions(stand)["tls"] == before["tls"]


def test_a_token_that_may_not_look_itself_up(stand):
    """Rule 7: said once; a 403 does not condemn it, a failed renewal leads to one login."""
    stand.provision(**CALM, token_ttl="16s", token_max_ttl="1h")
    set_policy(stand, without="auth/token/lookup-self")
    stand.start_agent(grace="1s")
    wait_for_log(stand.agent, 'path "auth/token/lookup-self"')
    user, made = user_of(stand), Made(stand)
    wait_until("a renewal", lambda: made.asked("auth/token/renew-self"), step=0.1)
    assert (made.logins(), made.leases()) == (0, 0)
    stand.vault.write("auth/token/revoke-accessor", {"accessor": accessor(stand)})
    wait_until("another user", lambda: stand.agent.health() == 200 and user_of(stand) != user, step=0.1)
    wait_until("a user that lives", lambda: user_of(stand) in stand.users())
    assert (made.logins(), made.leases()) == (1, 1)


@pytest.mark.quick
def test_a_swapped_wrapping_token_is_not_unwrapped_and_what_is_kept_stays_good(stand):
    """It was made for something else: said, dropped, no login counted as refused; the kept secret-id still logs in."""
    stand.provision(**CALM).start_agent()
    old, made = accessor(stand), Made(stand)
    other = stand.vault.call("GET", stand.names.kv1_path, headers={"X-Vault-Wrap-TTL": "60s"})["wrap_info"]["token"]
    put_file(stand.agent, "secret-id", other)
    wait_for_log(stand.agent, "may have been substituted; it was not unwrapped")
    assert stand.vault.with_token(other).raw("POST", "sys/wrapping/unwrap")[0] == 200
    assert stand.agent.status()["token"]["login_refusals"] == 0
    stand.vault.write("auth/token/revoke-accessor", {"accessor": old})
    stand.agent.ask("POST", "/agent/v1/rotate/db")
    wait_until("another token", lambda: accessor(stand) != old, step=0.05)
    stand.agent.wait_ready()
    wait_until("a database user that lives", lambda: user_of(stand) in stand.users())
    assert (made.logins(), made.leases()) == (1, 1)


def test_a_token_that_may_not_revoke_leases_leaves_them_to_their_end(stand):
    """Rule 16: said once; replacing goes on."""
    stand.provision(default_ttl="6s", max_ttl="6s", quota=False)
    set_policy(stand, without="sys/leases/revoke")
    stand.start_agent(grace="1s")
    first = stand.secret("db")
    second = wait_for_other_version(stand, first["version"])
    wait_for_log(stand.agent, 'path "sys/leases/revoke"')
    wait_for_other_version(stand, second)
    assert stand.agent.process.log_text().count('path "sys/leases/revoke"') == 1
    wait_until("the first user's own end", lambda: first["data"]["username"] not in stand.users(), step=0.1)
