"""What unmodified clients send besides plain requests: version and mount queries, other spellings, host names and logins."""

import http.client
import itertools
import types

import pytest
from daemons import Agent, UnixConnection, ask
from ports import free_port
from servers import wait_until
from vault import FakeVault

NUMBERS = itertools.count()
PLACEHOLDER, LOGIN = "leasekeeper-placeholder", "auth/userpass/login/app"
FORM = {"Content-Type": "application/x-www-form-urlencoded"}
KV = "kv/notes/dbinfo"


def rules(*patterns):
    return "".join(f'path "{pattern}" {{ capabilities = ["read", "create", "update"] }}\n' for pattern in patterns)


def block(body, name="mine", user="@UID"):
    return f'proxy "{name}" {{\n allow {{ user = "{user}" }}\n{body}\n}}\n'


def start(agent, text, listener_keys=""):
    """Return a function that sends a request to the agent's port."""
    port = free_port()
    agent.configure(f'listener "tcp" {{\n address = "127.0.0.1:{port}"\n tls_disable = true\n {listener_keys}\n}}\n'
                    f'listener "unix" {{ address = "@/agent.sock" }}\n{text}').start()

    def send(method, path, body=None, headers=None):
        target = path if path.startswith("/") else f"/v1/{path}"
        return ask(http.client.HTTPConnection("127.0.0.1", port, timeout=60), method, target, body, headers)
    return send


@pytest.fixture
def fake():
    with FakeVault(tls=False) as vault:
        yield vault


@pytest.fixture
def agent(scratch, fake):
    agent = Agent.as_vault(scratch, fake.address)
    yield agent
    agent.stop()


@pytest.fixture
def real(scratch, pair):
    """The agent's policy covers TAG/kv and TAG/theirs. The caller has rules in TAG/kv, TAG/closed and TAG/pki."""
    root, tag = pair.bao.vault(), f"forms{next(NUMBERS)}"
    for name in ("kv", "theirs", "closed"):
        root.write(f"sys/mounts/{tag}/{name}", {"type": "kv", "options": {"version": "1"}, "description": "private"})
        root.write(f"{tag}/{name}/ca", {"in": name})
    root.write(f"sys/auth/{tag}", {"type": "approle"})
    root.write(f"sys/policies/acl/{tag}", {"policy": rules(f"{tag}/kv/*", f"{tag}/theirs/*", f"auth/{tag}/*")})
    root.write(f"auth/{tag}/role/a", {"token_policies": tag, "token_ttl": "1h", "role_id": tag})
    agent = Agent(scratch, pair.bao.address, pair.bao.ca_file, tag, root.write(f"auth/{tag}/role/a/secret-id")["data"]["secret_id"])
    agent.login.block = agent.login.block.replace("{", f'{{\n mount_path = "auth/{tag}"', 1)
    send = start(agent, block(rules(f"{tag}/kv/ca", f"{tag}/closed/*", f"{tag}/pki/ca*", f"{tag}/pki/config/*"))
                 + block(rules(f"{tag}/theirs/*"), "theirs", "64999"))
    return types.SimpleNamespace(root=root, tag=tag, send=send, bao=pair.bao)


@pytest.mark.vault
def test_version_is_the_servers(real):
    for path in ("sys/seal-status", "sys/health"):
        assert real.send("GET", path).json()["version"] == real.root.read(path)["version"]


def test_version_is_semantic_until_the_server_reports_one(agent, fake):
    fake.script("sys/seal-status", [{"status": 200, "body": {"sealed": False, "version": text}} for text in ("", "1.19.2+ent")])
    send = start(agent, block(rules("kv/*")))
    assert send("GET", "sys/seal-status").json()["version"].endswith("+leasekeeper")
    wait_until("the version", lambda: send("GET", "sys/health").json()["version"] == "1.19.2+ent", 60, 0.25)
    assert ["x-vault-token" in request.headers for request in fake.requests("sys/seal-status")] == [False, False]


@pytest.mark.parametrize("event", ["caller_leaves", "agent_stops"])
def test_version_request_that_hangs_blocks_nothing(agent, fake, event):
    fake.script("sys/seal-status", [{"half_open": True}])
    send = start(agent, block(rules(KV)))
    waiting = UnixConnection(agent.socket, 60)
    waiting.request("GET", "/v1/sys/health")
    fake.wait_for("sys/seal-status")
    if event == "caller_leaves":
        waiting.close()
        assert send("GET", "sys/health").json()["version"].endswith("+leasekeeper")
        assert send("GET", KV).status == 200
    assert agent.stop() == 0
    waiting.close()


def test_caller_without_a_rule_causes_no_request(agent, fake):
    send = start(agent, block(rules("kv/*"), user="64999"))
    assert [send("GET", path).status for path in ("sys/seal-status", "sys/mounts", "pki/ca/pem")] == [200, 403, 403]
    assert not fake.requests("sys/*")


@pytest.mark.vault
def test_mount_list_has_only_engines_in_which_the_caller_has_a_rule(real):
    name, entry = f"{real.tag}/kv/", {"type": "kv", "options": {"version": "1"}, "description": "", "local": False}
    assert real.send("GET", "sys/internal/ui/mounts").json()["data"] == {"auth": {}, "secret": {name: entry}}
    listed = real.send("GET", "sys/mounts").json()
    assert listed["data"] == {name: entry} and listed[name] == entry
    assert real.send("GET", f"sys/mounts/{name}").json()["data"] == {**entry, "path": name}
    assert real.send("GET", f"sys/mounts/{real.tag}/theirs").status == 403
    assert real.send("GET", "sys/mounts", None, {"X-Vault-Namespace": name}).status == 403


@pytest.mark.vault
def test_other_spellings_match_the_rule_of_the_plain_path(real):
    for spelling in ("/v1//{}/kv/{}", "//v1/{}/kv/{}", "/v1/{}/kv//{}/"):
        assert real.send("GET", spelling.format(real.tag, "ca")).json()["data"] == {"in": "kv"}
        assert real.send("GET", spelling.format(real.tag, "other")).status == 403
    for body, data in (("a=1+%26&b=2", {"a": "1 &", "b": "2"}), ('{"a": "1+%26"}', {"a": "1+%26"})):
        assert real.send("POST", f"{real.tag}/kv/ca/", body, FORM).status == 204
        assert real.root.read(f"{real.tag}/kv/ca")["data"] == data


@pytest.mark.vault
def test_public_path_needs_a_rule_but_no_policy(real):
    pki = f"{real.tag}/pki"
    real.root.write(f"sys/mounts/{pki}", {"type": "pki"})
    made = real.root.write(f"{pki}/root/generate/internal", {"common_name": "Root", "key_type": "ec"})
    assert real.send("GET", f"{pki}/ca/pem").text.strip() == made["data"]["certificate"]
    for path in (f"{pki}/crl/pem", f"{pki}/config/urls", f"{pki}/config/crl", f"{real.tag}/closed/ca"):
        assert real.send("GET", path).status == 403, path


def test_request_to_an_unconfirmed_mount_has_no_token(agent, fake):
    fake.script("sys/internal/ui/mounts/*", [{"status": 403, "body": {"errors": ["permission denied"]}, "times": 3}])
    send = start(agent, block(rules("kv/*")))
    assert [send(*request).status for request in (("GET", "kv/ca"), ("POST", "kv/ca"), ("GET", "kv/auth/a/ca"))] == [403] * 3
    assert [(request.method, request.headers.get("x-vault-token")) for request in fake.requests("kv/*")] == [("GET", None)]


@pytest.mark.parametrize(("setting", "status"), [("true", 200), ("false", 403)])
def test_namespace_header_is_relative_only_with_the_setting(agent, fake, setting, status):
    """The fake has no namespaces, so its mount kv stands for the child namespace."""
    agent.vault_lines = ['namespace = "admin"']
    send = start(agent, block(rules(KV)) + f"api_proxy {{ prepend_configured_namespace = {setting} }}")
    expected = {"kv": status, "admin/kv": 200, "other": 403, "admin/../kv": 400}
    assert {name: send("GET", "notes/dbinfo", None, {"X-Vault-Namespace": name}).status for name in expected} == expected
    assert send("POST", "create", None, {"X-Vault-Namespace": "auth/token"}).status == 403 and not fake.requests("*/create")
    assert {request.headers["x-vault-namespace"] for request in fake.requests(KV)} == {"admin"}


@pytest.mark.parametrize("namespace", ["admin", "kv"])
def test_path_without_a_header_is_relative_to_the_agents_namespace(agent, fake, namespace):
    """A mount may have the name of the agent's namespace, so that name is never removed from a path."""
    agent.vault_lines = [f'namespace = "{namespace}"']
    send = start(agent, block(rules(KV)))
    assert [send("GET", path).status for path in (KV, f"{namespace}/{KV}")] == [200, 403]


def test_allowed_hosts_adds_names_and_relaxes_nothing_else(agent):
    send = start(agent, block(rules(KV)), 'allowed_hosts = ["vault"]')
    expected = {"vault": 200, "VAULT:8200": 200, "localhost": 200, "vault.example": 403, "my-vault": 403}
    assert {host: send("GET", KV, None, {"Host": host}).status for host in expected} == expected
    assert send("GET", KV, None, {"Host": "vault", "Origin": "http://vault"}).status == 403
    refused = agent.configure('listener "unix" {\n address = "@/other.sock"\n allowed_hosts = ["vault"]\n}').check()
    assert refused.returncode != 0 and 'applies only to listener "tcp"' in refused.stdout


def test_only_a_listed_login_gets_the_placeholder(agent, fake):
    send = start(agent, block(rules(KV) + f'placeholder_logins = ["{LOGIN}"]')
                 + block(rules(KV) + 'placeholder_logins = ["auth/userpass/login/theirs"]', "theirs", "64999"))
    for method, path in (("POST", LOGIN), ("PUT", f"{LOGIN}/"), ("PUT", "auth/token/renew-self")):
        auth = send(method, path, {"password": "not-checked"}).json()["auth"]
        assert (auth["client_token"], auth["renewable"], auth["lease_duration"]) == (PLACEHOLDER, True, 3600)
    assert send("GET", KV, None, {"X-Vault-Token": PLACEHOLDER}).status == 200
    for method, path in (("GET", LOGIN), ("POST", f"{LOGIN}2"), ("POST", f"{LOGIN}/a"), ("POST", "auth/userpass/login/theirs")):
        assert send(method, path).status == 403, path
    assert agent.ask("GET", "explain").json()["proxies"][0]["placeholder_logins"] == [LOGIN]

    assert agent.edit(LOGIN, f"{LOGIN}2").ask("POST", "reload").status == 200
    assert [send("POST", path).status for path in (LOGIN, f"{LOGIN}2")] == [403, 200]
    assert not fake.requests("*userpass*") and "not-checked" not in agent.log()


@pytest.mark.parametrize(("path", "error"), [
    ("auth/userpass/login/*", "has a wildcard"), ("auth/+/login", "has a wildcard"), ("auth/token/create", "is not a login path"),
    ("kv/login", "is not a login path"), ("/v1/auth/approle/login", "is not a login path"), ("", "is not a login path"),
    ("auth/ldap/login/a%40b", "without encoding")])
def test_bad_placeholder_login_is_refused(agent, path, error):
    text = 'listener "unix" { address = "@/agent.sock" }\n' + block(rules(KV) + f'placeholder_logins = ["{path}"]')
    result = agent.configure(text).check()
    assert result.returncode != 0 and error in result.stdout
