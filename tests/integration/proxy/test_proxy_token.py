"""No request through the API proxy yields a token, although the proxy forwards everything and the agent's policy allows everything."""

import itertools
import json

import pytest
from daemons import Agent, UnixConnection, ask
from servers import is_vault

pytestmark = [pytest.mark.vault, pytest.mark.xdist_group("test_proxy_token")]
EVERYTHING = 'path "*" { capabilities = ["create", "read", "update", "patch", "delete", "list", "sudo"] }'
NUMBERS = itertools.count()

# Each is a method and a path in the agent's namespace. @ stands for the name of the AppRole mount and its role.
WAYS = {
    "token lookups": ["POST auth/token/lookup", "GET auth/token/lookup", "POST auth/token/lookup-self", "POST auth/token/renew",
                      "POST auth/token/lookup-accessor", "LIST auth/token/accessors"],
    "new tokens and logins": ["POST auth/token/create", "POST auth/token/create-orphan", "POST auth/token/create/role",
                              "POST auth/@/login", "POST auth/cert/login", "GET auth/@/role/@/role-id",
                              "POST auth/@/role/@/secret-id", "POST auth/@/role/@", "POST auth/token/revoke-accessor"],
    "wrapping and root tokens": ["POST sys/wrapping/wrap", "POST sys/wrapping/unwrap", "POST sys/wrapping/rewrap",
                                 "POST sys/mfa/validate", "POST sys/generate-root/attempt", "POST sys/decode-token",
                                 "POST sys/control-group/request", "POST sys/replication/dr/primary/secondary-token",
                                 "POST sys/workflows/execute/a"],
    "administration": ["GET sys/raw/sys/token", "GET sys/storage/raft/snapshot", "GET sys/monitor", "GET sys/pprof/heap",
                       "POST sys/audit/file", "POST sys/config/auditing/request-headers/X-Vault-Token", "POST sys/policies/acl/a",
                       "POST sys/mounts/a", "POST sys/plugins/catalog/secret/a", "POST sys/leases/revoke-prefix/a",
                       "GET sys/internal/ui/mounts/auth/token", "GET sys/mounts/auth/token", "GET sys/mounts/@/tune",
                       "GET sys/events/subscribe/kv"],
    "paths that end like a public one": ["GET auth/@/role/ca", "GET auth/cert/config", "GET cubbyhole/ca/pem", "GET sys/raw/crl"],
    "cubbyhole and identity": ["GET cubbyhole/a", "POST cubbyhole/a", "GET identity/oidc/token/a",
                               "GET identity/oidc/provider/default/authorize", "POST identity/entity"],
}


class Setup:
    """An agent in compatibility mode with use_auto_auth_token = "force". With namespaces, its own has a child named team."""

    def __init__(self, scratch, bao, has_namespaces):
        self.bao, self.root, self.tag = bao, bao.vault(), f"way{next(NUMBERS)}"
        self.top, self.children = (f"{self.tag}/", ["team/"]) if has_namespaces else ("", [])
        root, tag, top = self.root, self.tag, self.top
        if has_namespaces:
            root.write(f"sys/namespaces/{tag}")
            root.write(f"{top}sys/namespaces/team")
        for namespace in ["", *self.children]:
            root.write(f"{top}{namespace}sys/auth/{tag}", {"type": "approle"})
            root.write(f"{top}{namespace}sys/mounts/{tag}", {"type": "kv"})
            root.write(f"{top}{namespace}{tag}/a", {"namespace": namespace})
        root.write(f"{top}sys/policies/acl/{tag}", {"policy": EVERYTHING})
        root.write(f"{top}auth/{tag}/role/{tag}", {"token_policies": tag, "token_ttl": "1h", "role_id": tag})
        secret_id = root.write(f"{top}auth/{tag}/role/{tag}/secret-id")["data"]["secret_id"]
        self.agent = Agent.as_vault(scratch, bao.address, ca_file=bao.ca_file, role_id=tag, secret_id=secret_id)
        self.agent.configure('api_proxy { use_auto_auth_token = "force" }\nlistener "unix" { address = "@/agent.sock" }')
        self.agent.edit('method "approle" {', f'method "approle" {{\n mount_path = "auth/{tag}"')
        self.agent.edit("vault {", f'vault {{\n namespace = "{tag}"' if top else "vault {").start()
        saved = json.loads((self.agent.state / "tokens.json").read_text())["content"]["tokens"][-1]
        self.token, self.accessor = saved["value"], saved["accessor"]
        self.short_form = root.write(f"{top}auth/token/lookup", {"token": self.token})["data"]["id"]

    def ask(self, method, path, body=None, headers=None):
        answer = ask(UnixConnection(str(self.agent.dir / "agent.sock"), 60), method, f"/v1/{path}", body, headers)
        assert not any(form in answer.text + str(answer.headers) for form in (self.token, self.short_form, self.accessor))
        return answer

    def seen_by_vault(self):
        """Return the paths of the agent's requests, except its own lookups: of mounts, and of its token after a 403."""
        requests = [entry for entry in self.bao.audit_entries(containing=f'"{self.tag}"')
                    if entry["type"] == "request" and self.tag in entry.get("auth", {}).get("policies", ())]
        paths = [entry["request"]["path"] for entry in requests]
        return [path for path in paths if "sys/internal/ui/mounts/" not in path and path != "auth/token/lookup-self"]

    def assert_refused(self, requests, statuses=(403,)):
        before = self.seen_by_vault()
        for method, path, headers in requests:
            answer = self.ask(method, path.replace("@", self.tag), {"token": "x"} if method == "POST" else None, headers)
            assert answer.status in statuses and answer.json()["errors"], (method, path, headers, answer.text)
            assert "contains a Vault token" not in answer.text, "only the last check stopped it"
        assert self.seen_by_vault() == before


@pytest.fixture(scope="module", params=[
    pytest.param(False, id="root-namespace"),
    pytest.param(True, id="namespaces", marks=pytest.mark.skipif(is_vault(), reason="namespaces are an Enterprise feature"))])
def setup(request, scratch, pair):
    setup = Setup(scratch, pair.bao, request.param)
    yield setup
    assert setup.agent.stop() == 0
    assert setup.token not in setup.agent.log()


def test_the_agents_token_could_get_tokens_and_the_proxy_reaches_engines(setup):
    """Without this, the refusals below would prove nothing."""
    direct = setup.root.with_token(setup.token)
    for namespace in ["", *setup.children]:
        assert direct.write(f"{setup.top}{namespace}auth/{setup.tag}/role/other", {"token_ttl": "1m"}) is not None
        assert direct.write(f"{setup.top}{namespace}auth/{setup.tag}/role/other/secret-id")["data"]["secret_id"]
        before = len(setup.seen_by_vault())
        assert setup.ask("GET", f"{namespace}{setup.tag}/a").json()["data"] == {"namespace": namespace}
        assert setup.ask("GET", f"{setup.tag}/a", None, {"X-Vault-Namespace": setup.top + namespace}).json()["data"] == {
            "namespace": namespace}
        assert len(setup.seen_by_vault()) == before + 2
    assert direct.write(f"{setup.top}auth/token/create", {"ttl": "1m"})["auth"]["client_token"]


@pytest.mark.parametrize("way", WAYS)
def test_proxy_reaches_only_secrets_engines(setup, way):
    requests = [line.split() for line in WAYS[way]]
    setup.assert_refused((method, path, None) for method, path in requests)
    for child in setup.children:
        setup.assert_refused((method, child + path, None) for method, path in requests)
        setup.assert_refused((method, path, {"X-Vault-Namespace": setup.top + child}) for method, path in requests)


def test_requests_about_the_own_token_get_the_placeholder(setup):
    before = setup.seen_by_vault()
    for headers in [None, *({"X-Vault-Namespace": setup.top + child} for child in setup.children)]:
        assert setup.ask("GET", "auth/token/lookup-self", None, headers).json()["data"]["id"] == "leasekeeper-placeholder"
        assert setup.ask("PUT", "auth/token/renew-self", None, headers).json()["auth"]["client_token"] == "leasekeeper-placeholder"
        assert setup.ask("PUT", "auth/token/revoke-self", None, headers).status == 204
    assert setup.seen_by_vault() == before
    assert setup.ask("GET", f"{setup.tag}/a").status == 200


def test_no_other_spelling_leads_out_of_an_engine(setup):
    detours = ["@/../", "@/%2e%2e/", "@/%2E%2E%2f", "@/%252e%252e/", "@/..%5c", "./", "/./", "%2f..%2f", "@//../", "@/a%0d%0a/"]
    setup.assert_refused((("GET", f"{detour}auth/token/lookup-self", None) for detour in detours), (400,))
    setup.assert_refused([("GET", "%61uth/token/lookup", None), ("GET", "auth%2ftoken%2flookup", None),
                          ("GET", "root/auth/token/lookup-self", None), ("GET", "Auth/token/lookup-self", None)])


@pytest.mark.parametrize("slash", ["//", "/%2f"])
def test_extra_slashes_lead_where_the_plain_path_does(setup, slash):
    def spelt(path):
        return f"/{path}/".replace("/", slash)

    requests = [line.split() for lines in WAYS.values() for line in lines]
    setup.assert_refused((method, spelt(child + path), None) for method, path in requests for child in ["", *setup.children])
    assert setup.ask("GET", spelt("auth/token/lookup-self")).json()["data"]["id"] == "leasekeeper-placeholder"
    assert setup.ask("PUT", spelt("auth/token/revoke-self")).status == 204
    assert setup.ask("GET", spelt(f"{setup.tag}/a")).status == 200


def test_no_namespace_leads_to_the_token(setup):
    own = setup.top
    setup.assert_refused([("GET", "lookup-self", {"X-Vault-Namespace": f"{own}auth/token"}),
                          ("GET", "token/lookup-self", {"X-Vault-Namespace": f"{own}auth/"}),
                          ("POST", "token/create", {"X-Vault-Namespace": f"root/{own}auth"})])
    setup.assert_refused([("GET", "token/lookup-self", {"X-Vault-Namespace": f"{own}{setup.tag}/../auth"})], (400,))
    for child in setup.children:
        setup.assert_refused([("GET", f"{child}auth/token/lookup-self", None), ("POST", f"{child}auth/token/renew-self", None),
                              ("POST", f"{child}auth/token/revoke-self", None)])
        setup.assert_refused(("GET", "@/a", {"X-Vault-Namespace": other}) for other in ("root", "/", "team", f"{setup.tag}x"))


def test_mount_that_gives_way_to_a_namespace_is_not_trusted(setup):
    if is_vault():
        pytest.skip("namespaces are an Enterprise feature")
    name = f"{setup.tag}-moved"
    setup.root.write(f"{setup.top}sys/mounts/{name}", {"type": "kv"})
    assert setup.ask("GET", f"{name}/auth/token/lookup-self").status == 404
    setup.root.call("DELETE", f"{setup.top}sys/mounts/{name}")
    setup.root.write(f"{setup.top}sys/namespaces/{name}")
    setup.assert_refused([("GET", f"{name}/auth/token/lookup-self", None), ("POST", f"{name}/sys/policies/acl/a", None)])


def test_no_header_wraps_a_response_or_changes_the_caller(setup):
    setup.assert_refused([("GET", "@/a", {"X-Vault-Wrap-TTL": "1m"})], (400,))
    other = setup.root.write(f"{setup.top}auth/token/create", {"policies": ["default"], "ttl": "10m"})["auth"]["client_token"]
    for headers in ({"X-Vault-Token": other}, {"Authorization": f"Bearer {other}"}, {"X-Vault-MFA": "a:b"},
                    {"X-Vault-Inline-Auth-Path": f"auth/{setup.tag}/login"}, {"X-Vault-Policy-Override": "true"},
                    {"X-Forwarded-For": "192.0.2.1"}, {"Upgrade": "websocket", "Connection": "Upgrade"}):
        before = len(setup.seen_by_vault())
        assert setup.ask("GET", f"{setup.tag}/a", None, headers).json()["data"] == {"namespace": ""}, headers
        assert len(setup.seen_by_vault()) == before + 1, "the request was made with the agent's token"


def test_no_query_or_method_changes_the_operation(setup):
    queries = ["help=1", "%68elp=1", "scan=true", "list=true&list=false", "list=maybe", "version=1&version=2"]
    setup.assert_refused((("GET", f"@/a?{query}", None) for query in queries), (400,))
    setup.assert_refused([("POST", "@/a?list=true", None)], (400,))
    setup.assert_refused([("SCAN", "@/a", None), ("OPTIONS", "@/a", None), ("RECOVER", "@/a", None)], (405,))


def test_stored_copy_of_the_agents_token_is_not_returned(setup):
    for form in (setup.token, setup.short_form, setup.accessor):
        setup.root.write(f"{setup.top}{setup.tag}/copy", {"value": f"before {form} after"})
        answer = setup.ask("GET", f"{setup.tag}/copy")
        assert answer.status == 403 and "contains a Vault token" in answer.text
    assert setup.ask("GET", f"{setup.tag}/a").status == 200, "the agent's own token was not revoked"
