"""Scenarios in which a lease would expire early with its token."""

from scenario_cases import case
from scenario_fixture import Fixture, template
from scenario_matrix import Lease


@case
def retry_after_exceeds_the_token(f: Fixture) -> None:
    """A gateway asks for a pause that is longer than the token's TTL, and the secret ID cannot be used again."""
    f.approle(token_period=40, secret_id_num_uses=1)
    secret = Lease(f)
    f.configure(template(secret.text()))
    lease = f.started()
    f.relay.retry_after = "300"
    f.relay.fail(503, "maintenance", "/renew-self")
    f.require("a failed renewal", lambda: f.relay.matching("/renew-self", 503))
    is_renewed = f.requests(1, "/renew-self")
    f.relay.recover()
    f.poll(lambda: is_renewed() or not secret.works(lease))
    f.expect("the lease survives", is_renewed() and secret.works(lease))


@case
def one_shot_late_in_the_life_of_its_token(f: Fixture) -> None:
    """A job starts when the token of the previous job is about to reach its max_ttl."""
    f.approle(token_ttl=45, token_max_ttl=45)
    secret = Lease(f)
    f.configure(template(secret.text()))
    f.expect("first exit status", f.one_shot(), 0)
    first = f.read()
    f.require("half of the TTL", lambda: secret.lookup("auth/token/lookup", token=f.tokens()[0]).get("ttl", 0) < 23, needs_agent=False)
    f.expect("second exit status", f.one_shot(), 0)
    f.expect("the first lease is kept", secret.works(first))
    f.require("the first lease to expire", lambda: not secret.works(first), needs_agent=False)
    f.expect("the second lease outlives it", len(f.tokens()) == 2 and secret.works(f.read()))
