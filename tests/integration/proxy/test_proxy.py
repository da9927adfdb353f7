"""The API proxy on real servers: callers and paths, the policy that it needs, and leases."""

import concurrent.futures
import json
import re
import signal
import subprocess

import pytest
from daemons import base_env
from lease_support import CALM, accessor, daemon_command, relaunch, reload, token_lives
from servers import is_vault, wait_until
from proxy_support import PLAINTEXT, lives, start, wait_revoked

pytestmark = pytest.mark.vault
MERGE_PATCH = {"Content-Type": "application/merge-patch+json"}


def ask(stand, method, path, body=None, headers=None, peer=None):
    return (peer or stand.stranger).ask(stand.agent.socket, method, f"/v1/{path}", body, headers)


def ok(stand, method, path, body=None, headers=None, peer=None):
    answer = ask(stand, method, path, body, headers, peer)
    assert answer.status in (200, 204), answer.text
    return answer.json() if answer.text else None


def lease_call(stand, what, lease, peer=None):
    return ask(stand, "PUT", f"sys/leases/{what}", {"lease_id": lease["lease_id"]}, peer=peer)


def proxy_leases(agent):
    return {owner: int(count) for owner, count in re.findall(r'^leasekeeper_proxy_leases{owner="(\w+)"} (\d+)', agent.metrics(), re.M)}


@pytest.mark.root
@pytest.mark.quick
def test_proxy_forwards_what_a_rule_grants_and_nothing_else(stand):
    agent = start(stand, """
        path "{transit}/encrypt/billing" {{ capabilities = ["update"] }}
        path "{kv2}/data/billing/*" {{ capabilities = ["read", "create", "update", "patch"] }}
        path "{kv2}/data/billing/old" {{ capabilities = ["delete"] }}
        path "{kv2}/metadata/billing/*" {{ capabilities = ["list"] }}
        path "{kv1}/+/dbinfo" {{ capabilities = ["read"] }}""")
    kv2, data = stand.names.kv2_mount, f"{stand.names.kv2_mount}/data/billing"
    assert ok(stand, "POST", f"{stand.transit}/encrypt/billing", PLAINTEXT)["data"]["ciphertext"].startswith("vault:v1:")
    ok(stand, "PUT", f"{data}/old", {"data": {"a": "1", "large": "x" * 500_000}})
    ok(stand, "PATCH", f"{data}/old", {"data": {"a": "2", "large": None}}, MERGE_PATCH)
    assert ok(stand, "GET", f"{data}/old")["data"]["data"] == {"a": "2"}
    assert ok(stand, "GET", f"{data}/old?version=1")["data"]["data"]["a"] == "1"
    ok(stand, "POST", f"{data}/caf%C3%A9%20%3F", {"data": {"b": 1}})
    for method, path in (("LIST", "billing"), ("LIST", "billing/"), ("GET", "billing?list=1")):
        assert ok(stand, method, f"{kv2}/metadata/{path}")["data"]["keys"] == ["café ?", "old"]
    ok(stand, "DELETE", f"{data}/old")
    deleted = ask(stand, "GET", f"{data}/old")
    assert deleted.status == 404 and deleted.json()["data"]["metadata"]["deletion_time"]
    assert ok(stand, "GET", stand.names.kv1_path)["data"] == stand.dbinfo()
    mount = ok(stand, "GET", f"sys/internal/ui/mounts/{kv2}/billing/x")["data"]
    assert (mount["path"], mount["type"], mount["options"]) == (f"{kv2}/", "kv", {"version": "2"}) and "accessor" not in mount

    forwarded = len(stand.audit())
    for method, path in (("POST", f"{stand.transit}/decrypt/billing"), ("GET", f"{stand.transit}/encrypt/billing"),
                         ("DELETE", f"{data}/new"), ("GET", f"{data}/?list=true"), ("GET", f"{kv2}/data/other"),
                         ("GET", stand.names.creds_path), ("GET", f"sys/internal/ui/mounts/{stand.names.pki_mount}/x")):
        answer = ask(stand, method, path)
        assert answer.status == 403 and "permission denied: no proxy block" in answer.json()["errors"][0], path
    assert ask(stand, "GET", f"{data}/old", peer=stand.app_peer).status == 403
    assert agent.ask("GET", f"/v1/{data}/old").status == 403, "root needs a rule too"
    assert len(stand.audit()) == forwarded

    log, uid = agent.process.log_text(), stand.ids.stranger
    assert f"info proxied proxy=billing operation=write path={stand.transit}/encrypt/billing status=200 uid={uid}" in log
    assert f"operation=read path=sys/internal/ui/mounts/{kv2}/billing/x status=200" in log
    assert f"denied name={stand.transit}/decrypt/billing uid={uid}" in log
    assert 'leasekeeper_proxy_requests_total{proxy="billing",source="vault",code="404"} 1' in agent.metrics()
    if is_vault():
        assert stand.audit(f"{stand.transit}/encrypt/billing")[0]["request"]["headers"]["x-correlation-id"] == [f"uid={uid}"]


@pytest.mark.root
def test_explain_shows_proxy_blocks(stand):
    agent = start(stand, 'path "{kv2}/data/*" {{ capabilities = ["read", "patch"]  cache = "90s"  share = false }}')

    def explain(*words):
        return subprocess.run([*daemon_command(agent, "leasekeeper"), "-socket", agent.socket, "explain", *words],
                              capture_output=True, text=True, check=True, cwd="/", env=base_env(), timeout=60).stdout

    rule = f"  path {stand.names.kv2_mount}/data/*: read, patch; KV reads are cached for 90 s; each read gets its own lease\n"
    assert re.search(rf"proxy billing:\n  may use: user .*{stand.ids.stranger}.*\n{re.escape(rule)}", explain())
    assert " may use it\n    allowed by the rule" in explain("-user", str(stand.ids.stranger))
    assert " may not use it\n    not allowed by the rule" in explain("-user", str(stand.ids.app))


@pytest.mark.root
@pytest.mark.quick
def test_readers_share_a_lease_until_the_last_one_revokes_it(stand):
    agent = start(stand, 'path "{creds}" {{ capabilities = ["read"] }}')
    configured = ok(stand, "GET", stand.names.creds_path, peer=stand.app_peer)
    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        leases = list(pool.map(lambda _: ok(stand, "GET", stand.names.creds_path), range(3)))
    lease = leases[0]
    assert [other["data"] for other in leases] == [lease["data"]] * 3 and lease["renewable"]
    assert stand.users() == {configured["data"]["username"], lease["data"]["username"]}
    assert f"proxy:billing/{stand.ids.stranger}/{stand.names.creds_path}" in agent.versions()
    assert 3000 < lease_call(stand, "renew", lease).json()["lease_duration"] <= 3600
    assert lease_call(stand, "lookup", lease).json()["data"]["id"] == lease["lease_id"]

    for theirs, peer in ((lease, stand.app_peer), (configured, stand.stranger)):
        assert lease_call(stand, "renew", theirs, peer).json() == {"errors": ["lease not found"]}
        assert lease_call(stand, "revoke", theirs, peer).status == 403 and lives(stand, theirs)
    assert 3000 < lease_call(stand, "renew", configured, stand.app_peer).json()["lease_duration"] <= 3600
    assert lease_call(stand, "revoke", configured, stand.app_peer).status == 204

    assert lease_call(stand, "revoke", lease).status == 204
    assert agent.stop() == 0
    relaunch(agent)
    assert ok(stand, "GET", stand.names.creds_path)["data"] == lease["data"]
    for _ in range(2):
        assert lease_call(stand, "revoke", lease).status == 204
    assert proxy_leases(agent) == {"agent": 1, "caller": 0} and lives(stand, lease)
    assert ask(stand, "PUT", f"sys/leases/revoke/{lease['lease_id']}").status == 204
    wait_revoked(stand, lease)
    assert stand.users() == {configured["data"]["username"]}


@pytest.mark.root
def test_unshared_lease_belongs_to_its_caller_and_keeps_its_token(stand):
    agent = start(stand, 'path "{creds}" {{ capabilities = ["read"]  share = false }}')
    first, second = (ok(stand, "GET", stand.names.creds_path) for _ in range(2))
    assert first["data"] != second["data"] and proxy_leases(agent) == {"agent": 0, "caller": 2}
    old_token = accessor(stand)
    assert agent.ask("POST", "/agent/v1/relogin").status == 200
    agent.stop(signal.SIGKILL)
    relaunch(agent)

    renewed = ok(stand, "PUT", f"sys/leases/renew/{first['lease_id']}", {"increment": 1800})
    assert (renewed["lease_id"], renewed["lease_duration"]) == (first["lease_id"], 1800)
    assert lease_call(stand, "lookup", first).json()["data"]["ttl"] <= 1800
    assert lease_call(stand, "revoke", first, stand.app_peer).status == 403 and lives(stand, first)
    assert lease_call(stand, "revoke", first).status in (202, 204)
    wait_revoked(stand, first)
    assert lives(stand, second) and token_lives(stand, old_token)
    assert lease_call(stand, "revoke", second).status in (202, 204)
    wait_until("the replaced token to be revoked", lambda: not token_lives(stand, old_token), 90, 0.1)


@pytest.mark.root
def test_operator_ends_a_shared_lease_by_rotation_or_by_removing_its_rule(stand):
    agent = start(stand, 'path "{creds}" {{ capabilities = ["read"] }}')
    first = ok(stand, "GET", stand.names.creds_path)
    name = f"proxy:billing/{stand.ids.stranger}/{stand.names.creds_path}"
    rotate = subprocess.run([*daemon_command(agent, "leasekeeper"), "-socket", agent.socket, "rotate", name],
                            capture_output=True, text=True, check=True, cwd="/", env=base_env(), timeout=60)
    assert f"{name}: being revoked" in rotate.stdout
    wait_revoked(stand, first)
    second = ok(stand, "GET", stand.names.creds_path)
    agent.config.top_extra = ""
    assert reload(agent).status == 200
    wait_revoked(stand, second)
    assert ask(stand, "GET", stand.names.creds_path).status == 403


@pytest.mark.root
def test_cached_kv_secret_is_dropped_by_a_write_through_the_proxy(stand):
    start(stand, """
        path "{kv2}/data/*" {{ capabilities = ["read", "create", "update"]  cache = "1h" }}
        path "{kv2}/delete/*" {{ capabilities = ["update"] }}""")
    kv2 = stand.names.kv2_mount
    path = f"{kv2}/data/a"
    ok(stand, "POST", path, {"data": {"v": 1}})
    assert ok(stand, "GET", path)["data"]["data"] == {"v": 1}
    stand.vault.write(path, {"data": {"v": 2}})
    assert ok(stand, "GET", path)["data"]["data"] == {"v": 1}
    ok(stand, "POST", path, {"data": {"v": 3}})
    assert ok(stand, "GET", path)["data"]["data"] == ok(stand, "GET", f"{path}?version=3")["data"]["data"] == {"v": 3}
    ok(stand, "POST", f"{kv2}/delete/a", {"versions": [3]})
    assert [ask(stand, "GET", target).status for target in (path, f"{path}?version=3")] == [404, 404]


@pytest.mark.root
def test_agent_answers_for_the_server_and_the_token(stand):
    """Also without a proxy block, for a caller that may read a secret."""
    stand.provision(**CALM).start_agent()
    app, token = stand.app_peer, accessor(stand)
    assert ok(stand, "GET", "sys/seal-status", peer=app)["sealed"] is False
    assert ok(stand, "GET", "sys/leader", peer=app)["leader_address"] == ""
    assert ok(stand, "POST", "auth/token/renew-self", peer=app)["auth"]["client_token"] == "leasekeeper-placeholder"
    assert ask(stand, "POST", "auth/token/revoke-self", peer=app).status == 204 and token_lives(stand, token)
    child = ask(stand, "POST", "auth/token/create", peer=app)
    assert child.status == 403 and "skip_child_token" in child.text
    assert json.loads(ask(stand, "PUT", "sys/leases/renew", {}, peer=app).text) == {"errors": ["missing lease ID"]}
    for path in ("auth/token/revoke-self", "sys/leases/revoke/a/b"):
        assert ask(stand, "PUT", path).status == 403, "a stranger must not believe that its own token or lease is revoked"
