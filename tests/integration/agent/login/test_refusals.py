"""A real server refuses a valid token for a while, or revokes it (LEASES.md, rule 7). tests/sim/test_doubts.c has the timing."""

import pytest
from daemons import policy_text
from lease_support import CALM, Made, accessor, set_role, token_lives, user_of
from programs import is_vault
from proxy import Proxy
from servers import wait_until

pytestmark = pytest.mark.vault


def start(stand, address=None, **config):
    """The agent reads a KV secret every second, so it meets every refusal."""
    agent = stand.make_agent(refresh="1s", **config)
    agent.address = address or agent.address
    agent.start()
    return accessor(stand), user_of(stand)


def health(stand):
    return stand.agent.ask("GET", "health").json()["status"]


def wait_for_health(stand, status):
    wait_until(f"health to be {status}", lambda: health(stand) == status, step=0.1)


def wait_for_failed_login(stand):
    stand.agent.wait_log("login to Vault (approle): ")


def set_policy(stand, text):
    stand.vault.call("PUT", f"sys/policies/acl/{stand.names.policy}", {"policy": text})


def assert_nothing_was_lost(stand, token, user):
    wait_for_health(stand, "ok")
    assert (accessor(stand), user_of(stand), stand.users()) == (token, user, {user})
    assert token_lives(stand, token)


@pytest.mark.parametrize("secret_id_uses", [1, 0], ids=["login-refused", "login-accepted"])
def test_token_survives_a_change_of_address(stand, secret_id_uses):
    stand.provision(**CALM)
    set_role(stand, token_bound_cidrs="127.0.0.1/32", secret_id_num_uses=secret_id_uses)
    with Proxy(("127.0.0.1", stand.bao.port)) as gateway:
        token, user = start(stand, f"https://127.0.0.1:{gateway.port}")
        gateway.source = "127.0.0.2"
        gateway.reset()
        wait_for_failed_login(stand)
        assert (health(stand), user_of(stand)) == ("degraded", user)
        gateway.source = "127.0.0.1"
        gateway.reset()
        assert_nothing_was_lost(stand, token, user)
        stand.agent.stop()


@pytest.mark.quick
def test_lease_survives_a_missing_policy(stand):
    stand.provision(**CALM)
    token, user = start(stand)
    stand.vault.call("DELETE", f"sys/policies/acl/{stand.names.policy}")
    wait_for_failed_login(stand)
    assert (health(stand), user_of(stand)) == ("degraded", user)
    set_policy(stand, policy_text(stand.names))
    assert_nothing_was_lost(stand, token, user)


def test_role_that_moves_to_a_policy_without_lookups_recovers(stand):
    stand.provision(**CALM)
    token, user = start(stand)
    other = f"{stand.names.policy}-other"
    stand.vault.call("PUT", f"sys/policies/acl/{other}", {"policy": policy_text(stand.names).replace("lookup-self", "none")})
    set_role(stand, token_policies=[other])
    stand.vault.call("DELETE", f"sys/policies/acl/{stand.names.policy}")
    wait_until("another user", lambda: user_of(stand) != user, step=0.1)
    wait_for_health(stand, "ok")
    assert accessor(stand) != token


def test_revoked_token_is_replaced_after_an_early_403(stand):
    stand.provision(**CALM)
    set_policy(stand, policy_text(stand.names).replace("lookup-self", "none"))
    token, user = start(stand)
    stand.agent.wait_log("forbids auth/token/lookup-self")
    set_policy(stand, policy_text(stand.names))
    made = Made(stand)
    stand.vault.write("auth/token/revoke-accessor", {"accessor": token})
    wait_until("another user", lambda: user_of(stand) != user, step=0.1)
    wait_for_health(stand, "ok")
    assert (made.logins(), made.leases()) == (1, 1)


def test_revoked_token_without_a_login_is_failing_only_if_the_server_says_so(stand):
    stand.provision(**CALM)
    set_role(stand, secret_id_num_uses=1)
    token, user = start(stand)
    stand.vault.write("auth/token/revoke-accessor", {"accessor": token})
    wait_for_failed_login(stand)
    assert health(stand) == ("failing" if is_vault() else "degraded")
    stand.agent.write_credentials()
    wait_for_health(stand, "ok")
    assert user_of(stand) != user


def test_denied_lease_lookups_resume_after_a_reload(stand):
    stand.provision(**CALM)
    set_policy(stand, policy_text(stand.names).replace("sys/leases/lookup", "sys/leases/none"))
    _, user = start(stand, db_extra='verify = "1s"')
    stand.agent.wait_log("forbids sys/leases/lookup")
    set_policy(stand, policy_text(stand.names))
    assert stand.agent.ask("POST", "reload").status == 200
    stand.vault.write(f"sys/leases/revoke-prefix/{stand.names.creds_path}", {"sync": True})
    wait_until("another user", lambda: user_of(stand) != user, step=0.1)
