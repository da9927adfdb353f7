"""A proxy, a firewall or a load balancer answers in Vault's place: that is an outage, never a verdict."""

import shutil
import time

from scene import forever, secret
from servers import wait_until

HTML = {"headers": {"Content-Type": "text/html"}, "body": "<html><body>no</body></html>"}
PAGES = {
    "forbidden": {**HTML, "status": 403},
    "missing": {**HTML, "status": 404},
    "unauthorized": {"status": 401, "body": ""},
    "gateway": {**HTML, "status": 502},
    "welcome": {**HTML, "status": 200},
    "gateway-json": {"status": 403, "body": {"message": "Forbidden"}},
    "gateway-numbered": {"status": 404, "body": {"message": "no Route matched with those values", "request_id": "c8f1"}},
    "gateway-list": {"status": 403, "body": {"errors": [{"status": "403", "title": "Forbidden"}]}},
    "moved": {"status": 301, "headers": {"Location": "https://login.example/"}, "body": ""},
    "nothing": {"status": 204},
}
BACK_SECONDS = 12  # less than the shortest back-off after a refusal, 15 s; tests/sim/test_outage.c has the exact times


def test_pages_in_front_of_vault_cost_no_login_and_no_lease(scene):
    scene.model.lease_ttl = 3600
    scene.start(*(secret(name) for name in PAGES))  # a page costs no draw on the budget
    logins, mints = scene.count("auth/approle/login"), scene.model.counts["mint"]
    for name, page in PAGES.items():
        before = scene.versions()[name]
        content = scene.data(name)["data"]
        scene.vault.script("*", forever(page))
        scene.rotate(name)
        scene.vault.wait_for("sys/health", 1)
        time.sleep(1)
        assert scene.data(name)["data"] == content
        scene.vault.script("*", [])
        scene.wait_other(name, before, BACK_SECONDS)
        mints += 1
        scene.wait_good(BACK_SECONDS)
    assert scene.count("auth/approle/login") == logins
    assert scene.model.counts["mint"] == mints
    assert "not from Vault" in scene.agent.process.log_text()


def test_pages_while_the_agent_boots_are_no_refused_login(scene):
    for name in ("missing", "gateway-json", "gateway-numbered", "welcome", "unauthorized"):
        scene.vault.script("*", forever(PAGES[name]))
        asked = scene.count("sys/health")
        scene.start(secret("db"), ready=False)
        wait_until(f"{name}: its health asked for twice", lambda a=asked: scene.count("sys/health") >= a + 2)
        scene.vault.script("*", [])
        wait_until(f"{name}: the first login", lambda: scene.versions()["db"], BACK_SECONDS)
        assert scene.metric('leasekeeper_logins_total{method="approle",outcome="refused"}') in (None, 0.0)
        scene.agent.stop()
        shutil.rmtree(scene.agent.state)


def test_pages_to_a_renewal_of_the_token_keep_it(scene):
    """A page on that path alone: Vault is there, so only that is tried again."""
    scene.model.token_ttl = 30
    scene.vault.script("auth/token/*", forever(PAGES["unauthorized"]))
    scene.start(secret("db"), ready=False)
    scene.wait_log("db: version")
    version = scene.versions()["db"]
    scene.vault.wait_for("auth/token/renew-self", 1)
    scene.vault.script("auth/token/*", [])
    scene.vault.wait_for("auth/token/renew-self", 2)
    assert scene.versions()["db"] == version
    assert scene.count("auth/approle/login") == 1


def test_a_page_tells_nothing_of_a_mount(scene):
    """A secret that is new while a page stands in front: what it holds only looks like an answer of KV version 2."""
    content = {"data": {"a": 1}, "metadata": {"version": 1, "created_time": "2026-01-01T00:00:00Z", "deletion_time": "",
                                              "destroyed": False, "custom_metadata": None}}
    scene.model.kv["kv/odd"] = content
    scene.start(secret("db"))
    scene.vault.script("*", forever(PAGES["forbidden"]))
    scene.agent.blocks.append(secret("odd", "kv/odd"))
    scene.agent.write_config()
    assert scene.ask("POST", "/agent/v1/reload").status == 200
    scene.vault.wait_for("sys/internal/ui/mounts/kv/odd", 1)
    scene.vault.wait_for("sys/health", 1)
    scene.vault.script("*", [])
    scene.wait_other("odd", 0, BACK_SECONDS)
    assert scene.data("odd")["data"] == content


def test_a_wall_around_sys_health_strands_nobody(scene):
    """An ingress lets the agent's own paths through and nothing of sys/: after one hiccup Vault is known by another path."""
    scene.start(secret("db", None, "mint_burst = 10", 'grace = "1s"'))
    scene.vault.script("sys/health", forever(PAGES["forbidden"]))
    for _ in range(2):
        before = scene.versions()["db"]
        scene.vault.script("database/creds/db", [{"reset": "request"}])
        scene.ask("POST", "/agent/v1/rotate/db")  # at once, or when the one before is revoked
        scene.wait_other("db", before, BACK_SECONDS)
        scene.wait_good(BACK_SECONDS)
    scene.vault.seal()
    scene.rotate("db")  # noticed by this, where the replaced lease is revoked already
    scene.wait_log("Vault is sealed")
    scene.vault.unseal()
    scene.wait_good(BACK_SECONDS)
