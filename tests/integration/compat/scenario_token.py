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
