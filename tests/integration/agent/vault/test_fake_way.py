"""The ways to a Vault that misbehaves on cue: below a path, over a UNIX socket, by a redirect, by the next address."""

import os

from proxy import Proxy
from scene import forever, secret
from servers import wait_until


def test_vault_below_a_path(scene):
    scene.vault.base = "/some/vault"
    scene.agent.address += "/some/vault/"
    scene.start(secret("db"))
    assert scene.vault.requests("auth/approle/login") and not scene.vault.requests("/some*")


def test_vault_on_a_unix_socket(scene):
    plain = scene.other_vault(tls=False)
    plain.model.secret_ids = scene.model.secret_ids
    path = os.path.join(scene.agent.run_dir, "vault.sock")
    scene.agent.address = f"unix://{path}"
    with Proxy(("127.0.0.1", plain.port), listen=path):
        scene.start(secret("db"))
        assert plain.requests("database/creds/db") and not scene.vault.requests("*")
        assert scene.agent.stop() == 0


def test_a_read_follows_one_redirect_within_its_node(scene):
    """What does something, and a second redirect, are followed nowhere."""
    def to(path):
        return {"status": 307, "headers": {"Location": f"{scene.vault.address}/v1/{path}"}, "body": ""}
    scene.model.kv |= {"kv/notes/here": {"value": "found"}, "kv/notes/twice": {"value": "never"}}
    scene.vault.script("kv/notes/moved", forever(to("kv/notes/here")))
    scene.vault.script("kv/notes/far", forever(to("kv/notes/further")))
    scene.vault.script("kv/notes/further", forever(to("kv/notes/twice")))
    scene.start(secret("moved", "kv/notes/moved"), secret("far", "kv/notes/far", "required = false"))
    assert scene.data("moved")["data"] == {"value": "found"}
    scene.wait_status("far", "an error", lambda s: "Vault redirects to" in (s["last_error"] or ""))
    assert not scene.vault.requests("kv/notes/twice")


def test_the_next_address_is_asked(scene):
    """The first is dead from the start, the second dies, and the state is good for whatever is left."""
    scene.model.lease_ttl = 20
    scene.agent.address = f"https://127.0.0.1:1, {scene.vault.address}/,https://127.0.0.1:2"
    scene.start(secret("db"), secret("info", "kv/notes/dbinfo", 'refresh = "1s"'))  # notices it long before the lease ends
    before = scene.versions()
    scene.vault.down()
    wait_until("Vault to be away", lambda: not scene.agent.status()["vault"]["reachable"], step=0.05)
    renewals = scene.count("sys/leases/renew")
    scene.vault.up()
    wait_until("a renewal", lambda: scene.count("sys/leases/renew") > renewals, step=0.05)
    scene.agent.stop()
    scene.agent.address = scene.vault.address
    scene.agent.write_config()
    scene.agent.launch()
    scene.agent.wait_ready()
    assert scene.versions() == before and scene.count("auth/approle/login") == 1
