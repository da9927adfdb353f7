"""How the API proxy is configured: proxy blocks, and Vault Agent's api_proxy, cache and sink."""

import http.client
import os
import re
import stat

import pytest
from agent_support import TEMPLATE
from daemons import Agent
import daemons
from oracle import no_sanitizer
from preload import preload
import servers
from vault import FakeVault

pytestmark = pytest.mark.quick
SOCKET = 'listener "unix" { address = "@/agent.sock" }\n'
FORCE = 'api_proxy { use_auto_auth_token = "force" }\n'
PLACEHOLDER = "leasekeeper-placeholder"
KV, CREDS = "kv/notes/dbinfo", "database/creds/app"


@pytest.fixture
def vault():
    with FakeVault(tls=False) as fake:
        yield fake


@pytest.fixture
def agent(scratch, vault):
    agent = Agent.as_vault(scratch, vault.address)
    yield agent
    agent.stop()


def get(agent, path, headers=None, method="GET"):
    return daemons.ask(daemons.UnixConnection(str(agent.dir / "agent.sock"), 60), method, f"/v1/{path}", headers=headers)


def add_sinks(agent, *sinks):
    return agent.edit('method "approle" {', "".join(f'sink "file" {{ {sink} }}\n' for sink in sinks) + 'method "approle" {')


def block(body, name="p"):
    return f'proxy "{name}" {{\n allow {{ user = "@UID" }}\n {body}\n}}\n'


def read_rule(path):
    return f'path "{path}" {{ capabilities = ["read"] }}'


@pytest.mark.parametrize(("text", "error"), [
    (block(read_rule("*")), "has a wildcard in its first segment"),
    (block(read_rule("+/data/a")), "has a wildcard in its first segment"),
    (block(read_rule("kv/*/a")), "has a * before its end"),
    (block(read_rule("/kv/a")), "must begin with a mount"),
    (block(read_rule("kv//a")), "has an empty, . or .. segment"),
    (block(read_rule("kv/../sys")), "has an empty, . or .. segment"),
    (block(read_rule("kv/a?version=1")), "without encoding or a query"),
    (block(read_rule("auth/token/create")), "is not in a secrets engine"),
    (block('path "kv/a" { capabilities = ["deny"] }'), "grant narrower paths"),
    (block('path "kv/a" { capabilities = ["sudo"] }'), 'cannot grant the capability "sudo"'),
    (block('path "kv/a" { }'), "grants nothing"),
    (block('path "kv/a" { capabilities = ["read"]  shared = false }'), 'did you mean "share"'),
    (block('path { capabilities = ["read"] }'), "names no path"),
    (block(""), "has no path"),
    (block(read_rule("kv/a"), "a/b"), "a name must be"),
    (block(read_rule("kv/a")) * 2, "duplicate proxy"),
    ('proxy { rate_limit = 1 }', "has no name"),
])
def test_bad_proxy_block_is_refused(agent, text, error):
    result = agent.configure(SOCKET + text).check()
    assert result.returncode == 1 and error in result.stdout, result.stdout


def test_proxy_block_needs_a_listener(agent):
    result = agent.configure(block(read_rule("kv/a"))).check()
    assert result.returncode == 1 and "the proxy has no listener" in result.stdout


def test_policy_keeps_the_wildcards_and_adds_wider_rules_to_narrower_ones(agent):
    agent.configure(SOCKET + block(read_rule("kv/data/*") + '\npath "kv/data/+/x" { capabilities = ["patch", "delete"] }'))
    rules = agent.command("policy", f"-config={agent.config_file}").stdout
    assert rules.startswith('path "kv/data/*" { capabilities = ["read"] }\n'
                            'path "kv/data/+/x" { capabilities = ["read", "patch", "delete"] }\n')
    assert "sys/leases" not in rules
    agent.configure(SOCKET + block(read_rule("database/creds/*")))
    assert 'path "sys/leases/revoke"' in agent.command("policy", f"-config={agent.config_file}").stdout


def test_lines_that_the_refusal_of_a_lone_sink_names_make_it_work(agent):
    add_sinks(agent.configure(""), 'config = { path = "@/token" }')
    lines = re.search(r"; add (api_proxy \{.*?\}) and (listener .*?\}), and set the program's VAULT_ADDR", agent.check().stdout)
    port = servers.free_port()
    agent.config_file.write_text(agent.config_file.read_text() + "\n".join(lines.groups()).replace("8100", str(port)))
    assert "anybody who can connect to a listener" in agent.check().stdout
    agent.start()
    assert agent.wait_file("token") == [PLACEHOLDER] and stat.S_IMODE((agent.dir / "token").stat().st_mode) == 0o640
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
    assert daemons.ask(connection, "GET", f"/v1/{KV}", headers={"X-Vault-Token": agent.read("token")}).json()["data"]["port"] == 3306


def test_sink_appears_after_the_login_and_only_if_it_is_plain(agent, vault):
    agent.vault_lines = ["retry { num_retries = -1 }"]
    vault.seal()
    add_sinks(agent.configure(FORCE + SOCKET), 'config = { path = "@/later/token"  mode = 0604 }',
              'wrap_ttl = "5m"  config = { path = "@/wrapped" }', 'dh_type = "curve25519"  config = { path = "@/encrypted" }',
              'config = { path = "@/role-id" }', 'config = { path = "@/token" }')
    agent.launch().wait_log("polling Vault's health")
    assert agent.ask("GET", "health").status == 503 and get(agent, KV).status == 503 and not agent.read("token")
    vault.unseal()
    agent.wait_log("writing the sink")
    assert agent.ask("GET", "health").json()["status"] == "degraded"
    (agent.dir / "later").mkdir()
    assert agent.wait_file("later/token") == agent.wait_file("token") == [PLACEHOLDER]
    assert stat.S_IMODE((agent.dir / "later/token").stat().st_mode) == 0o604
    assert not agent.read("wrapped") and not agent.read("encrypted") and agent.read("role-id") == "role"


@pytest.mark.root
def test_sink_owner_has_vaults_and_openbaos_keys_and_must_be_a_number(agent):
    add_sinks(agent.configure(FORCE + SOCKET), 'config = { path = "@/vault"  owner = 64001  group = 64002 }',
              'config = { path = "@/bao"  uid = 64001  gid = 64002 }', 'config = { path = "@/named"  owner = "app" }')
    assert '"owner" in sink is ignored: it must be a number' in agent.check().stdout
    agent.start()
    for name in ("vault", "bao"):
        agent.wait_file(name)
        info = (agent.dir / name).stat()
        assert (info.st_uid, info.st_gid) == (64001, 64002), name


@pytest.mark.parametrize(("setting", "with_own_token"), [("true", 403), ('"true"', 403), ('"force"', 200)])
def test_only_force_ignores_a_clients_own_token(agent, setting, with_own_token):
    agent.configure(f"cache {{ use_auto_auth_token = {setting} }}\n" + SOCKET).start()
    assert [get(agent, KV, headers).status for headers in (None, {"X-Vault-Token": PLACEHOLDER}, {"X-Vault-Token": ""})] == [200] * 3
    for headers in ({"X-Vault-Token": "hvs.own"}, {"Authorization": "Bearer hvs.own"}):
        assert get(agent, KV, headers).status == get(agent, "auth/token/renew-self", headers, "PUT").status == with_own_token
        assert ("id" in get(agent, "auth/token/lookup-self", headers).json()["data"]) == (with_own_token == 200)


@pytest.mark.parametrize(("cache", "leases", "kv_reads"),
                         [("", 2, 2), ("cache {}", 1, 2), ("cache { cache_static_secrets = true }", 1, 1)])
def test_cache_block_decides_what_is_shared(agent, vault, cache, leases, kv_reads):
    agent.configure(FORCE + SOCKET + cache).start()
    assert [get(agent, path).status for path in (CREDS, CREDS, KV, KV)] == [200] * 4
    assert (len(vault.model.leases), len(vault.requests(KV))) == (leases, kv_reads)


@pytest.mark.parametrize(("words", "text"), [(["agent"], "cache {}"), (["agent"], "api_proxy { use_auto_auth_token = false }"),
                                             (["agent"], 'api_proxy { use_auto_auth_token = "sometimes" }'), ([], FORCE),
                                             (["agent"], FORCE + block(read_rule("kv/other")))])
def test_nothing_else_opens_the_proxy_to_everything(agent, vault, words, text):
    agent.configure(TEMPLATE + SOCKET + text).words = words
    assert get(agent.start(), KV).status == 403 and not vault.requests(KV)


@pytest.mark.parametrize("template", ["", TEMPLATE], ids=["proxy-only", "with-template"])
@pytest.mark.parametrize("variable", ["VAULT_CONFIG=e30=", "KUBERNETES_SERVICE_HOST=127.0.0.1"])
def test_init_container_logs_in_and_writes_the_placeholder(agent, vault, variable, template):
    agent.before = ["env", variable]
    add_sinks(agent.configure(FORCE + SOCKET + template + "exit_after_auth = true\n"), 'config = { path = "@/token" }')
    assert agent.run() == 0 and agent.read("token") == PLACEHOLDER and len(vault.requests("auth/approle/login")) == 1


@no_sanitizer("a library is preloaded")
def test_init_container_writes_the_placeholder_although_saving_the_token_is_slow(agent):
    agent.before = ["env", "VAULT_CONFIG=e30=", f"LD_PRELOAD={preload('slow_rename')}"]
    add_sinks(agent.configure(FORCE + SOCKET + "exit_after_auth = true\n"), 'config = { path = "@/token" }')
    assert agent.run() == 0 and agent.read("token") == PLACEHOLDER


def test_init_container_without_a_proxy_is_refused(agent):
    agent.before = ["env", "VAULT_CONFIG=e30="]
    add_sinks(agent.configure(SOCKET + "exit_after_auth = true\n"), 'config = { path = "@/token" }')
    assert agent.run() != 0 and "the only output is a sink" in agent.log() and not agent.read("token")


def test_one_shot_run_outside_a_pod_writes_no_placeholder(agent):
    add_sinks(agent.configure(FORCE + SOCKET + "exit_after_auth = true\n"), 'config = { path = "@/token" }')
    assert "its proxy ends with exit_after_auth" in agent.check().stdout
    agent.config_file.write_text(agent.config_file.read_text() + TEMPLATE.replace("@/", f"{agent.dir}/"))
    assert agent.run() == 0 and agent.read("out") and not os.path.exists(agent.dir / "token")


def test_vault_proxy_has_its_own_routes(agent):
    agent.configure(FORCE + 'listener "unix" { address = "@/agent.sock"  proxy_api { enable_quit = true } }').words = ["proxy"]
    assert get(agent.start(), KV).status == 200

    def ask(method, route):
        return daemons.ask(daemons.UnixConnection(str(agent.dir / "agent.sock"), 60), method, f"/proxy/v1/{route}")

    assert 'leasekeeper_proxy_requests_total{proxy="api_proxy",source="vault",code="200"} 1' in ask("GET", "metrics").text
    assert ask("POST", "quit").status == 200 and agent.wait() == 0
