"""A rule that -check=live or the log prints works when it is pasted into the role's policy, in every layout of namespaces."""

import json
import re
import signal

import cases
import pytest
from daemons import Agent, approle
from lease_support import make_database
from live_check import count_revocations, run_check
from servers import is_vault, wait_until
from vault import FakeVault

pytestmark = pytest.mark.skipif(is_vault(), reason="namespaces are an Enterprise feature")

# The secrets are in TOP/team. Each layout has the login's namespace, the keys of vault and of the method, and the paths' prefix.
LAYOUTS = {
    "same": ("TOP/team/", 'namespace = "TOP/team"', 'mount_path = "auth/TOP"', ""),
    "login-in-parent": ("TOP/", 'namespace = "TOP/team"', 'namespace = "TOP" mount_path = "auth/TOP"', ""),
    "login-in-root": ("", 'namespace = "TOP"', 'namespace = "root" mount_path = "auth/TOP"', "team/"),
    "in-secret-path": ("", "", 'mount_path = "auth/TOP"', "TOP/team/"),
    "below-login": ("TOP/", 'namespace = "TOP"', 'mount_path = "auth/TOP"', "team/"),
    "in-mount-path": ("TOP/team/", 'namespace = "TOP"', 'mount_path = "team/auth/TOP"', "team/"),
}


class Team:
    """An agent whose role has only the rules that were pasted."""

    def __init__(self, stand, layout):
        self.stand, self.root, self.top, self.rules = stand, stand.vault, f"{stand.names.prefix}top", set()
        self.login, vault_keys, method_keys, self.prefix = (text.replace("TOP", self.top) for text in LAYOUTS[layout])
        self.root.write(f"sys/namespaces/{self.top}")
        self.root.write(f"{self.top}/sys/namespaces/team")
        self.root.write(f"{self.top}/team/sys/mounts/kv", {"type": "kv-v2"})
        cases.send(self.root, "POST", f"{self.top}/team/kv/data/app", {"data": {"p": "value"}})
        self.creds, _ = make_database(stand, f"{self.top}/team")
        self.role = f"{self.login}auth/{self.top}/role/r"
        self.root.write(f"{self.login}sys/auth/{self.top}", {"type": "approle"})
        self.root.write(self.role, {"token_policies": self.top, "role_id": "r", "token_no_default_policy": True})
        login = approle(lambda: "r", lambda: self.root.write(f"{self.role}/secret-id")["data"]["secret_id"], keys=method_keys)
        self.agent = Agent(stand.scratch, stand.bao.address, stand.bao.ca_file, login=login)
        self.agent.vault_lines.append(vault_keys)

    def configure(self, text):
        return self.agent.configure(f'template {{\n destination = "@/out"\n contents = {json.dumps(text)}\n}}')

    def paste(self, text):
        rules = set(re.findall(r'path "[^"]+" { capabilities = .*? }', text))
        assert rules, text
        self.rules |= rules
        self.root.write(f"{self.login}sys/policies/acl/{self.top}", {"policy": "\n".join(self.rules)})

    def wait_until_granted(self, call):
        wait_until(f"a successful {call}", lambda: any(
            e["type"] == "response" and not e.get("error") and self.top in e["auth"].get("policies", [])
            for e in self.stand.bao.audit_entries("sys/leases/") if e["request"]["path"].endswith(f"sys/leases/{call}")))


def follow_the_check(team):
    paths = ("kv/data/app", team.creds)
    agent = team.configure("".join(f'{{{{ with secret "{team.prefix}{path}" }}}}x{{{{ end }}}}' for path in paths))
    team.root.write(team.role, {"token_no_default_policy": False})
    team.paste(run_check(agent, 1)["out"])
    if agent.run("-check=live") == 1:  # Only now does Vault show the mount, and so the namespace of the leases.
        team.paste(agent.log())
    return agent


@pytest.mark.parametrize("layout", LAYOUTS)
def test_check_passes_with_the_rules_that_it_printed(stand, layout):
    team = Team(stand, layout)
    agent, revocations = follow_the_check(team), count_revocations(stand.bao)
    assert "(permitted)" in run_check(agent, 0)["out"]
    assert count_revocations(stand.bao) == revocations
    below_login = f"{team.top}/team/".removeprefix(team.login)
    # The default policy grants renewal only in the login's own namespace.
    assert (f'path "{below_login}sys/leases/renew" {{ capabilities = ["update"] }}' in team.rules) == bool(below_login)
    assert agent.run("-exit-after-auth") == 0
    team.paste(f'path "{below_login}typo/app" {{ capabilities = ["read"] }}')
    assert "no secrets engine" in run_check(agent.edit("kv/data/app", "typo/app"), 1)["out"]
    agent.write_config()

    team.root.write(team.role, {"token_no_default_policy": True})
    team.paste(run_check(agent, 0)["out"])
    agent.run("-check=live")
    assert "(permitted)" in agent.log()


def test_token_file_confirms_the_namespace_in_mount_path(stand):
    team = Team(stand, "in-mount-path")
    agent = follow_the_check(team)
    token = team.root.write(f"{team.login}auth/token/create", {"policies": [team.top]})["auth"]["client_token"]
    cases.write(agent.dir / "sink", token)
    assert "(permitted)" in run_check(agent, 0, f"-check-token-file={agent.dir}/sink")["out"]


@pytest.mark.parametrize("layout", ["login-in-parent", "in-secret-path"])
def test_logged_kv2_path_works(stand, layout):
    team = Team(stand, layout)
    namespace = f'namespace = "{team.prefix}"' if team.prefix else ""
    agent = team.agent.configure(f'secret "kv" {{ path = "kv/app" {namespace} file "@/kv" {{}} }}')
    agent.launch().wait_log("on KV version 2")
    agent.stop()
    path = re.search(r"on KV version 2 the path is ([\w/-]+)", agent.log())[1]
    team.paste(f'path "{path}" {{ capabilities = ["read"] }}')
    run_check(agent, 3)
    assert agent.run("-exit-after-auth") == 0


def test_namespace_from_a_secret_is_not_printed(stand):
    team = Team(stand, "in-secret-path")
    team.paste('path "*" { capabilities = ["read", "update"] }')
    team.root.write(f"sys/mounts/{stand.tag}paths", {"type": "kv"})
    team.root.write(f"{stand.tag}paths/app", {"path": team.prefix + team.creds})
    agent = team.configure(f'{{{{ secret (secret "{stand.tag}paths/app").Data.path }}}}')
    assert "<computed>" in run_check(agent, 0)["out"] and team.top not in agent.log()
    team.paste(f'path "{team.prefix}sys/leases/revoke" {{ capabilities = ["deny"] }}')
    rows = run_check(agent, 0)
    assert "leases" not in rows and rows["leases in <computed>"].startswith("not checked")


def test_leases_of_a_proxy_are_checked_in_the_child_namespace(stand):
    team = Team(stand, "below-login")
    for path in (f"team/{team.creds}", "sys/*"):
        team.paste(f'path "{path}" {{ capabilities = ["read", "update"] }}')
    agent = team.agent.configure(f'listener "unix" {{ address = "@/proxy.sock" }}\nproxy "app" {{ allow {{ user = "root" }}\n'
                                 f'path "team/{team.creds}" {{ capabilities = ["read"] }} }}')
    assert "leases in team/" in run_check(agent, 1), agent.log()
    team.paste(agent.log())
    assert run_check(agent, 0)["leases in team/"].startswith("ok")


@pytest.mark.parametrize("status", [403, 500])
def test_search_for_a_namespace_continues_only_after_a_denial(scratch, status):
    """After any other failure, team/db/ may be a mount, whose engine would receive the next lookup."""
    denial = {"status": 403, "body": {"errors": ["preflight capability check returned 403"]}, "forever": True}
    with FakeVault(tls=False) as vault:
        vault.script("sys/internal/ui/mounts/*", [denial])
        vault.script("team/sys/internal/ui/mounts/*", [{**denial, "status": status}])
        vault.script("sys/capabilities-self", [{"status": 200, "body": {"data": {"capabilities": ["read"]}}, "forever": True}])
        agent = Agent(scratch, vault.address)
        agent.vault_lines.append('namespace = "top"')
        run_check(agent.configure('secret "db" { path = "team/db/creds/app" file "@/db" {} }'), 1)
        assert vault.requests("team/sys/*") and bool(vault.requests("team/db/*")) == (status == 403)


@pytest.mark.slow
@pytest.mark.parametrize("layout", LAYOUTS)
def test_agent_renews_with_the_rules_of_the_check(stand, layout):
    team = Team(stand, layout)
    follow_the_check(team).start()
    team.wait_until_granted("renew")


@pytest.mark.slow
@pytest.mark.parametrize("layout", LAYOUTS)
def test_agent_works_with_the_rules_that_it_logged(stand, layout):
    team = Team(stand, layout)
    keys = f'path = "{team.creds}" namespace = "team"' if layout == "below-login" else f'path = "{team.prefix}{team.creds}"'
    agent = team.agent.configure(f'secret "db" {{ {keys} grace = "1s" verify = "1s" file "@/db" {{}} }}')
    agent.launch().wait_log("policy needs")
    team.paste(agent.log())
    agent.stop()
    agent.start().process.popen.send_signal(signal.SIGUSR1)
    for call in ("lookup", "revoke", "renew"):
        agent.wait_log(f'sys/leases/{call}" {{')
    team.paste(agent.log())
    agent.stop()
    agent.start()
    for call in ("lookup", "renew"):
        team.wait_until_granted(call)
    agent.process.popen.send_signal(signal.SIGUSR1)
    team.wait_until_granted("revoke")


@pytest.mark.slow
def test_mount_two_namespaces_below_the_login_is_found(stand):
    team = Team(stand, "below-login")
    team.root.write(f"{team.top}/team/sys/namespaces/sub")
    team.root.write(f"{team.top}/team/sub/sys/mounts/db", {"type": "database"})
    for path in ("team/sub/db/creds/app", "sys/capabilities-self"):
        team.paste(f'path "{path}" {{ capabilities = ["read", "update"] }}')
    rows = run_check(team.configure('{{ secret "team/sub/db/creds/app" }}'), 1)
    assert "(permitted)" in rows["out"] and rows["leases in team/sub/"].startswith("fails")
