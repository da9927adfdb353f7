"""What a login or a mint made is the agent's to use or to revoke; what somebody else made is not."""

import os

import pytest
from lease_support import CALM, Made, token_lives, user_of
from servers import wait_until

TWENTY_YEARS = "175200h"


def put_token(stand, **fields):
    """A token as an operator makes it. Return: its accessor."""
    auth = stand.vault.write("auth/token/create", {"policies": [stand.names.policy], "no_default_policy": True, "ttl": "1h",
                                                   **fields})["auth"]
    path = os.path.join(stand.agent.conf, "token")
    stand.agent._own(path + ".new", auth["client_token"])  # pylint: disable=protected-access
    os.rename(path + ".new", path)
    return auth["accessor"]


def users(stand):
    """Of tokens that no AppRole login made: Vault puts where a token comes from into the user's name."""
    pattern = f"v-token-{stand.names.database_role}-%"
    return {row[0] for row in stand.mariadb.sql(f"SELECT User FROM mysql.user WHERE User LIKE '{pattern}'")}


def token_file(stand, top_extra=""):
    stand.provision(**CALM)
    agent = stand.make_agent(top_extra=top_extra, grace="1s")
    agent.config.method = f'method "token_file" {{ config {{ token_file_path = "{agent.conf}/token" }} }}'
    return agent


@pytest.mark.ci("the first token lasts 20 s")
def test_a_token_that_somebody_else_made_is_never_revoked(stand):
    """Neither when the file holds another, nor at the end; the leases made under it are ours, and go."""
    agent = token_file(stand, 'on_stop = "revoke"')
    first = put_token(stand, ttl="20s", renewable=False)
    agent.start()
    user = user_of(stand)
    second = put_token(stand)
    wait_until("a user of the other token's", lambda: users(stand) - {user}, 30)
    wait_until("the first user gone", lambda: user not in users(stand))
    assert token_lives(stand, first), "the replaced token had no lease left, and 20 s of life"
    assert agent.stop() == 0
    wait_until("no database user", lambda: not users(stand))
    assert token_lives(stand, second)


def test_a_role_of_twenty_years_costs_one_lease(stand):
    """Long times are clamped: a lease that is there is used, not made again each minute."""
    stand.provision(default_ttl=TWENTY_YEARS, max_ttl=TWENTY_YEARS)
    stand.vault.call("POST", "sys/mounts/" + stand.names.creds_path.split("/", maxsplit=1)[0] + "/tune",
                     {"max_lease_ttl": TWENTY_YEARS, "default_lease_ttl": TWENTY_YEARS})
    made = Made(stand)
    stand.start_agent()
    assert len(stand.users()) == 1
    assert (made.logins(), made.leases()) == (1, 1)
