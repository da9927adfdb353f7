"""Short leases, leases by the thousand, credentials that cannot be read, and a way to Vault that breaks at every byte."""

import os
import time

import pytest

import provision
from lease_support import (CALM, Made, accessor, put_file, set_role, under_load, user_of, version_of, versions,
                           wait_for_log, wait_for_other_version)
from proxy import DOWN, UP, Proxy, Way
from revocations import assert_user_was_revoked
from servers import is_vault, wait_until
from lease_support import unix_time


@pytest.mark.fault(9)
def test_a_lease_that_reaches_its_max_ttl_is_replaced_in_time(stand):
    """Renewed while that helps; replaced before it expires, and both users live while somebody may use the old one."""
    stand.start({"default_ttl": "20s", "max_ttl": "28s", "quota": False}, grace="4s")
    watch, made = stand.watch("db"), Made(stand)
    user_of(stand)  # This reader keeps the old user until it acknowledges, or for the grace period.
    with under_load(stand, "cap"):
        watch.wait_for_version("db", 1)
        both = wait_until("two users at once", lambda: u if len(u := stand.users()) == 2 else None, step=0.05)
        watch.wait_for_version("db", 2)
        # The whole grace period would leave only 2 s for the revocation.
        ack = {"version": stand.secret("db")["version"], "consumer": "looker"}
        assert stand.app_peer.ask(stand.agent.socket, "POST", "/agent/v1/secrets/db/ack", ack).status == 204
        wait_until("the old user to be dropped", lambda: len(stand.users()) == 1)
    first, second, *_ = watch.secrets("db")
    assert_user_was_revoked(stand.bao, first["data"]["username"])
    left = unix_time(first["expires_at"]) - unix_time(second["issued_at"])
    assert left > 0, f"{left} s were left"  # 6 s are planned; tests/sim checks that (rule 2).
    assert {v["data"]["username"] for v in (first, second)} == both
    assert made.asked("sys/leases/renew") and made.leases() == 1


@pytest.mark.fault(10)
def test_leases_of_two_seconds(stand):
    """
    They are renewed again and again; the agent is not busy, and sends a few requests per lease.

    A stall can cost such a lease, so the simulation shows that none is lost: tests/sim/test_short_leases.c.
    """
    stand.provision(default_ttl="2s", max_ttl="1h", quota=False).start_agent()
    made, began, cpu = Made(stand), time.monotonic(), stand.agent.process.cpu_seconds()
    wait_until("eight renewals", lambda: len(made.asked("sys/leases/renew")) >= 8, 60, 0.1)
    seconds = time.monotonic() - began
    assert made.leases() < 8
    assert len(made.asked("sys/leases")) <= 2 * seconds
    assert stand.agent.process.cpu_seconds() - cpu < 0.2 * seconds


# What may stand where a secret-id should: {what: (what is put there, what the log says)}
BAD_FILES = {
    "two lines": ("one-secret-id\nanother-secret-id\n", "a line break"),
}


def lose_token(stand):
    """Return: once there is another one, and a database user that lives."""
    old = accessor(stand)
    stand.vault.write("auth/token/revoke-accessor", {"accessor": old})
    wait_until("another token", lambda: accessor(stand) not in ("", old), step=0.05)
    wait_until("a database user that lives", lambda: stand.agent.is_ready() and user_of(stand) in stand.users())


@pytest.mark.fault(13)
def test_a_secret_id_that_cannot_be_read_costs_no_login(stand):
    """The last good one logs in; the log names the path and what is wrong, never the content. One with CRLF is a good one."""
    stand.provision(**CALM).start_agent(wrapped=False, refresh="1s", mint_burst=20)
    agent, made = stand.agent, Made(stand)
    path = os.path.join(agent.conf, "secret-id")
    for what, (text, why) in BAD_FILES.items():
        size = os.path.getsize(agent.log_file)
        put_file(agent, "secret-id", text)
        lose_token(stand)
        said = [line for line in agent.process.log_text()[size:].splitlines() if path in line]
        assert len(said) == 1 and why in said[0] and text.strip() not in said[0], (what, said)
    os.unlink(path)
    os.mkdir(path)
    lose_token(stand)
    os.rmdir(path)
    put_file(agent, "secret-id", provision.secret_id(stand.vault, stand.names) + "\r\n")
    wait_for_log(agent, "new login credentials were read")
    lose_token(stand)
    assert made.logins() == len(BAD_FILES) + 2


@pytest.mark.fault(13)
def test_a_secret_id_that_ended_costs_nothing_until_the_token_does(stand):
    """The login before the token's end is refused: told, what there is is served, and a new one is used at once."""
    stand.provision(**CALM, token_ttl="30s", token_max_ttl="48s")  # The login is due 5 s or more before the token expires.
    set_role(stand, secret_id_ttl="10s")
    stand.start_agent(wrapped=False, grace="1s")
    stand.start_app()
    version, made = version_of(stand), Made(stand)
    with under_load(stand, "ended"):
        def is_refused():
            if is_vault():  # it accepts an expired secret ID until it has tidied up
                stand.vault.write("auth/approle/tidy/secret-id")
            return stand.agent.status()["token"]["login_refusals"]
        wait_until("the refusal", is_refused, 90, 0.5)
        assert "secret" in stand.agent.status()["token"]["error"]
        assert version_of(stand) == version and made.logins() == 0
        set_role(stand, secret_id_ttl="1h")
        put_file(stand.agent, "secret-id", provision.secret_id(stand.vault, stand.names))
        wait_for_other_version(stand, version)
    assert (made.logins(), made.leases()) == (1, 1)


def start_behind(stand, proxy, env=None, **config):
    """An agent that reaches OpenBao by a proxy alone."""
    agent = stand.make_agent(**config)
    text = agent.config_text().replace(stand.bao.address, f"https://127.0.0.1:{proxy.port}")
    agent.config_text = lambda: text
    agent.start(env=env)
    return stand.start_app()


BREAKS = [Way(then=then, after=after, direction=direction) for then, after, direction in [
    ("close", 0, UP), ("reset", 0, DOWN), ("close", 1, DOWN), ("reset", 200, UP), ("hang", 300, DOWN), ("close", 700, DOWN),
    ("reset", 1000, DOWN), ("close", 1400, UP), ("reset", 1600, DOWN), ("hang", 1700, DOWN)]]


@pytest.mark.fault(17)
def test_the_way_to_vault_breaks_at_any_byte(stand):
    """Amid TLS, amid a request, amid an answer: nothing is lost, and a new connection is tried until one holds."""
    stand.provision(default_ttl="60s", max_ttl="1h", quota=False)  # The breaks take up to 40 s.
    with Proxy(("127.0.0.1", stand.bao.port), seed=17) as proxy:
        start_behind(stand, proxy, {"VAULT_CLIENT_TIMEOUT": "2s"}, refresh="1s")
        before, made = versions(stand), Made(stand)
        with under_load(stand, "breaks"):
            for way in BREAKS:
                proxy.way, connects = way, proxy.connects
                proxy.reset()
                wait_until(f"two connections that break: {way}", lambda c=connects: proxy.connects >= c + 2)
            proxy.way = Way()
            proxy.reset()
            wait_until("Vault to be reachable", lambda: stand.agent.status()["vault"]["reachable"], step=0.1)
            wait_until("a renewal", lambda: made.asked("sys/leases/renew"), step=0.1)
        assert versions(stand) == before and (made.logins(), made.leases()) == (0, 0)
        assert stand.agent.stop() == 0  # before its way is gone


@pytest.mark.fault(17)
def test_a_lease_whose_answer_was_lost_ends_by_itself(stand):
    """Vault made it and nobody heard: another one is made, and the lost user is gone when its lease ends."""
    stand.provision(default_ttl="16s", max_ttl="1h", quota=False)
    with Proxy(("127.0.0.1", stand.bao.port), seed=17) as proxy:
        start_behind(stand, proxy, grace="1s")
        version, made = version_of(stand), Made(stand)

        def lose_answer(direction, _):
            if direction == UP or not made.leases():  # Vault writes its audit log before it answers
                return None
            proxy.way = Way()
            return "reset"
        with under_load(stand, "lost"):
            proxy.way = Way(watch=lose_answer)
            assert stand.agent.ask("POST", "/agent/v1/rotate/db").status == 202
            wait_for_other_version(stand, version)
            assert made.leases() == 2 and made.logins() == 0
            wait_until("the lost user's end", lambda: stand.users() == {user_of(stand)}, step=0.1)
        assert stand.agent.stop() == 0
