"""Proxy rules beside the same lines as a Vault policy, and the policy that the agent prints for them, on a real server."""

import itertools
import json
import random
import re
import uuid

import pytest
from daemons import Agent
from daemons import UnixConnection, ask, policy_of
from programs import vault_version
from servers import is_vault

pytestmark = pytest.mark.vault
SOCKET = 'listener "unix" { address = "@/agent.sock" }\n'
METHODS = {"read": "GET", "list": "LIST"}
KNOWN_SETS = [
    [("+", ["list"])],
    [("*", ["read", "list"]), ("a", ["list"])],
    [("+/a", ["read"]), ("ab/*", ["list"])],
    [("+/a", ["read"]), ("a*", ["list"])],
    [("*", ["read"]), ("a/*", ["read", "list"])],
]


@pytest.fixture
def vault(pair):
    return pair.bao.vault()


@pytest.fixture
def mount(vault):
    """The name of a KV mount, of an AppRole mount, and of its role and policy."""
    name = f"kv-{uuid.uuid4().hex[:8]}"
    vault.write(f"sys/mounts/{name}", {"type": "kv"})
    vault.write(f"sys/auth/{name}", {"type": "approle"})
    vault.write(f"auth/{name}/role/{name}", {"token_policies": name, "role_id": name})
    return name


@pytest.fixture
def agent(scratch, vault, mount):
    secret_id = vault.write(f"auth/{mount}/role/{mount}/secret-id")["data"]["secret_id"]
    agent = Agent.as_vault(scratch, vault.address, ca_file=vault.ca_file, role_id=mount, secret_id=secret_id)
    yield agent
    agent.stop()


def rule(pattern, *capabilities):
    return f'path "{pattern}" {{ capabilities = {json.dumps(capabilities)} }}\n'


def block(rules, name="p", user="@UID"):
    return f'proxy "{name}" {{\n allow {{ user = "{user}" }}\n{rules}}}\n'


def start_with_printed_policy(agent, vault, mount, text):
    agent.configure(SOCKET + text).edit('method "approle" {', f'method "approle" {{\n mount_path = "auth/{mount}"')
    policy = policy_of(agent.config_file)
    vault.write(f"sys/policies/acl/{mount}", {"policy": policy})
    agent.start()
    return policy


def proxied(agent, method, path):
    return ask(UnixConnection(str(agent.dir / "agent.sock"), 60), method, f"/v1/{path}")


def warnings(agent):
    result = agent.check()
    assert result.returncode == 0, result.stdout
    return [line for line in result.stdout.splitlines() if "Vault policy" in line]


def client_with(pair, policy):
    client, name = pair.bao.vault(), uuid.uuid4().hex
    client.write(f"sys/policies/acl/{name}", {"policy": policy})
    client.token = client.write("auth/token/create", {"policies": [name]})["auth"]["client_token"]
    return client


def generate(seed, depth):
    rng = random.Random(seed)
    endings = ("a", "ab", "+", "*", "*", "a*", "a/")
    return [("/".join([*rng.choices(("a", "ab", "+", "+"), k=rng.randrange(depth)), rng.choice(endings)]),
             rng.sample(("read", "list", "delete"), rng.randint(1, 2))) for _ in range(rng.randint(2, 5))]


def matching(rules, capability, path):
    """Return each pattern that matches, with the capabilities of all its rules."""
    spellings = (path, path + "/") if capability == "list" else (path,)
    return [(pattern, {name for same, names in rules if same == pattern for name in names}) for pattern, _ in rules
            if any(re.fullmatch("/" + pattern.replace("*", ".*").replace("+", "[^/]*"), spelling) for spelling in spellings)]


def priority(pattern):
    """Vault's order of patterns, as its manual gives it."""
    wildcard = re.search(r"[+*]", pattern)
    return (1,) if not wildcard else (0, wildcard.start(), not pattern.endswith("*"), -pattern.count("+"), len(pattern), pattern)


def grants(rules, capability, path):
    found = matching(rules, capability, path)
    return any(capability in wide and not any(priority(other) > priority(pattern) and narrow & wide and capability not in narrow
                                              for other, narrow in found)
               for pattern, wide in found)


@pytest.mark.parametrize(("count", "depth"), [(4, 2), pytest.param(20, 3, marks=pytest.mark.slow)])
def test_generated_rules_work_under_the_printed_policy_and_differences_are_reported(agent, pair, vault, mount, count, depth):
    paths = ["/".join(("", *parts)) for n in range(depth + 1) for parts in itertools.product(("a", "ab", "z"), repeat=n)]
    sets = {f"{mount}/{i}": rules for i, rules in enumerate([*KNOWN_SETS, *(generate(seed, depth) for seed in range(count))])}
    text = "".join(rule(f"{top}/{pattern}", *capabilities) for top, rules in sets.items() for pattern, capabilities in rules)
    policy = start_with_printed_policy(agent, vault, mount, block(text))
    same, printed, warned = client_with(pair, text), client_with(pair, policy), "".join(warnings(agent))
    for (top, rules), (capability, method), path in itertools.product(sets.items(), METHODS.items(), paths):
        case = (rules, method, path)
        expected = 404 if grants(rules, capability, path) else 403  # The mount is empty.
        is_restricted = expected == 403 and any(capability in granted for _, granted in matching(rules, capability, path))
        assert not is_restricted or f'restricts path "{top}/' in warned, case
        assert proxied(agent, method, top + path).status == expected, case
        if same.raw(method, top + path)[0] != expected:
            # The servers disagree on whether a list is first matched with or without its final slash.
            assert (expected == 404 or (is_restricted and capability == "list")) and f'"{top}/' in warned, case
        if expected == 403 and not is_restricted and f'too:\npath "{top}/' not in policy:
            assert printed.raw(method, top + path)[0] == 403, case


def test_check_warns_only_where_rules_restrict_or_grant_more_than_a_policy(agent):
    wide, narrow = rule("kv/app/*", "create", "read", "update"), rule("kv/app/key", "read")
    cases = [
        (block(wide + narrow), 'path "kv/app/key" restricts path "kv/app/*", as in a Vault policy; if callers need create, update'),
        (block(wide + rule("kv/app/key", "delete")), 'path "kv/app/key" does not restrict path "kv/app/*"'),
        (block(wide + narrow.replace("}", ' cache = "1m" }')), "if callers need create, update"),
        (block(wide + rule("kv/app/key", "read", "update")), "add create to the first"),
        (block(wide + rule("kv/other/key", "read")), None),
        (block(wide) + block(narrow, "q"), "add create, update to the first"),
        (block(rule("kv/inbox/*", "create")), "create also permits overwriting"),
        (block(wide) + block(rule("kv/+/key", "update"), "q", "4242"), "update also permits creating"),
        (block(wide) + block(narrow, "q", "4242"), None),
        (block(rule("kv/*", "read") + wide + rule("transit/encrypt/app", "update")), None),
        (block(rule("kv/+/key", "read") + rule("kv/app/*", "delete") + rule("kv/app/key", "read", "delete")), None),
    ]
    for text, warning in cases:
        found = warnings(agent.configure(SOCKET + text))
        assert (len(found) == 1 and warning in found[0]) if warning else not found, (text, found)


@pytest.mark.quick
def test_narrower_rule_restricts_until_it_gets_the_capability(agent, vault, mount):
    def write(name):
        return ask(UnixConnection(str(agent.dir / "agent.sock"), 60), "POST", f"/v1/{mount}/{name}", '{"a": "b"}').status

    def with_setting(text, setting):
        return text.replace("}", f" {setting} }}")

    wide = with_setting(rule(f"{mount}/*", "create", "read", "update"), 'cache = "1m"  share = false')
    settings = {"key": "", "same": 'cache = "1m"', "uncached": 'cache = "0s"', "shared": "share = true"}
    narrow = "".join(with_setting(rule(f"{mount}/{name}", "read"), setting) for name, setting in settings.items())
    start_with_printed_policy(agent, vault, mount, block(narrow + wide + rule(f"{mount}/adds", "delete")))
    assert [write(name) for name in (*settings, "adds", "other")] == [403, 403, 403, 403, 204, 204]
    assert proxied(agent, "GET", f"{mount}/key").status == 404 and " restricts " not in agent.log()
    agent.edit(rule(f"{mount}/key", "read")[:-2], rule(f"{mount}/key", "read", "update")[:-2])
    assert agent.ask("POST", "reload").status == 200 and write("key") == 204


def test_patterns_that_vault_reads_differently_get_a_valid_policy(agent, vault, mount):
    paths = {"a/+*": "a/+x", "b/{{team/*": "b/%7B%7Bteam/x", "c/{{identity.entity.id}}": "c/%7B%7Bidentity.entity.id%7D%7D",
             "d/x}}": "d/x%7D%7D", "e/\\u0024{x": "e/$%7Bx", "f/{x}": "f/%7Bx%7D"}
    start_with_printed_policy(agent, vault, mount, block("".join(rule(f"{mount}/{pattern}", "read") for pattern in paths)))
    assert len(warnings(agent)) == 4
    for path in paths.values():
        assert proxied(agent, "GET", f"{mount}/{path}").status == 404, path
    assert proxied(agent, "GET", f"{mount}/a/x").status == 403


def test_secret_path_that_a_policy_cannot_name_is_printed_as_a_valid_comment(agent, pair, mount):
    paths = {"a{{x": "a%7B%7Bx", "b/{{identity.entity.id}}": "b/%7B%7Bidentity.entity.id%7D%7D", "c+*x": "c+*x", "d+*": "d+*"}
    agent.configure(SOCKET + "".join(f'secret "s{i}" {{ path = "{mount}/{path}"  allow {{ user = "@UID" }} }}\n'
                                     for i, path in enumerate([*paths, "e{x}"])))
    policy = policy_of(agent.config_file)
    printed, widened = client_with(pair, policy), client_with(pair, policy.replace("# path ", "path "))
    assert printed.raw("GET", f"{mount}/e%7Bx%7D")[0] == 404
    for path in paths.values():
        assert [client.raw("GET", f"{mount}/{path}")[0] for client in (printed, widened)] == [403, 404], path


def test_agent_registry_is_closed_unless_it_is_an_ordinary_mount(agent, vault, mount):
    is_built_in = is_vault() and not vault_version().startswith("Vault v1.")
    if not is_built_in:
        vault.write("sys/mounts/agent-registry", {"type": "kv"})
    start_with_printed_policy(agent, vault, mount, block(rule("agent-registry/*", "list")))
    answer = proxied(agent, "LIST", "agent-registry/registration/id")
    assert (answer.status, "only secrets engines" in answer.text) == ((403, True) if is_built_in else (404, False))
