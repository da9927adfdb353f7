"""What an answer made at Vault is ours, also where the response cannot be used: it is revoked before the next try."""

import os
import time

from scene import forever, secret
from servers import wait_until
from replies import changed, twice

HOUR = 3600
FAR = 2 ** 63


def auth(**fields):
    """A reply: the usual one with other fields in its auth block."""
    def edit(content):
        return {**content, "auth": {k: v for k, v in {**content["auth"], **fields}.items() if v is not ...}}
    return {"usual": True, "edit": edit}


# Each makes a lease and names it; none can be used.
MINTS = {
    "zero": changed(lease_duration=0),
    "negative": changed(lease_duration=-5),
    "text": changed(lease_duration="3600"),
    "fraction": changed(lease_duration=3600.5),
    "none": changed(lease_duration=...),
    "null": changed(lease_duration=None),
    "beyond": changed(lease_duration=FAR),
    "renewable": changed(renewable="yes"),
    "no-data": changed(data=...),
    "null-data": changed(data=None),
    "list": changed(data=["a"]),
    "twice": twice("lease_duration"),
    "cut": {"usual": True, "cut": "body"},
}
LOGINS = {
    "zero-text": auth(lease_duration="0"),
    "negative": auth(lease_duration=-60),
    "fraction": auth(lease_duration=0.5),
    "none": auth(lease_duration=...),
    "beyond": auth(lease_duration=FAR),
    "uses": auth(num_uses=-1),
    "few": auth(num_uses=7),
    "accessor": auth(accessor=7),
    "twice": twice("auth"),
}


def alive(scene, name):
    return [k for k in list(scene.model.leases) if k.startswith(f"database/creds/{name}/")]


def test_what_an_unusable_mint_made_is_revoked(scene):
    scene.start(*(secret(name, None, "mint_burst = 100", 'verify = "0"') for name in MINTS))
    before = scene.versions()
    for name, reply in MINTS.items():
        scene.vault.script(f"database/creds/{name}", forever(reply))
    scene.rotate(*MINTS)
    for name in MINTS:
        scene.vault.wait_for(f"database/creds/{name}", 3)
        most = 0
        for _ in range(20):
            most = max(most, len(alive(scene, name)))
            time.sleep(0.01)
        assert most <= 2, f"{name}: {most} leases at once"
    assert scene.versions() == before
    for name in MINTS:
        scene.vault.script(f"database/creds/{name}", [])
    for name in MINTS:
        scene.wait_other(name, before[name])
    wait_until("one lease each", lambda: all(len(alive(scene, name)) <= 2 for name in MINTS), step=0.1)


def test_lease_of_an_oversized_response_is_revoked(scene):
    scene.start(secret("db", None, 'verify = "0"'))
    before, leases = scene.versions(), alive(scene, "db")
    scene.vault.script("database/creds/db", [changed(data={"a": "x" * (33 << 20)}), *forever({"status": 500})])
    scene.rotate("db")
    scene.vault.wait_for("sys/leases/revoke", 1, 30)
    wait_until("the new lease to be revoked", lambda: alive(scene, "db") == leases)
    assert scene.versions() == before
    scene.vault.script("database/creds/db", [])


def test_what_an_unusable_login_made_is_revoked(scene):
    for name, reply in LOGINS.items():
        # Further tries make nothing: the stop may fall between an answer and its revocation.
        scene.vault.script("auth/approle/login", [reply, *forever({"status": 500})])
        asked = scene.count("auth/approle/login")
        scene.start(secret("db"), ready=False)
        scene.vault.wait_for("auth/approle/login", asked + 1)
        wait_until(f"{name}: no token to be left", lambda: not scene.model.tokens, step=0.05)
        assert not scene.versions().get("db")
        scene.stop()
        os.unlink(os.path.join(scene.agent.state, "tokens.json"))  # and with it how long a refused login has to wait
    scene.vault.script("auth/approle/login", [])
    scene.start(secret("db"))
    assert len(scene.model.tokens) == 1


def test_lives_of_decades_are_taken_for_long_ones(scene):
    scene.model.lease_ttl = scene.model.lease_max_ttl = 175200 * HOUR
    scene.model.token_ttl = scene.model.token_max_ttl = 876000 * HOUR
    scene.start(secret("db"))
    before = scene.versions()["db"]
    time.sleep(4)
    assert (scene.model.counts["login"], scene.model.counts["mint"]) == (1, 1)
    assert scene.versions()["db"] == before and scene.health()["status"] == "ok"


def test_a_login_that_wants_a_second_factor_is_refused_once(scene):
    """Each try would leave a request waiting at Vault, and none would ever be answered."""
    scene.vault.script("auth/approle/login", forever(
        {"usual": True, "edit": lambda c: {**c, "auth": {"client_token": "", "lease_duration": 0, "mfa_requirement": {
            "mfa_request_id": "d0c9eec7", "mfa_constraints": {"x": {"any": [{"type": "totp", "id": "1"}]}}}}}}))
    scene.start(secret("db"), ready=False)
    scene.wait_log("second factor")
    time.sleep(4)
    assert scene.count("auth/approle/login") == 1
    assert "MFA enforcement" in scene.agent.status()["token"]["error"]
