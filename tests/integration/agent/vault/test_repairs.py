"""A mistake in Vault is repaired only in Vault, and the running agent recovers by itself."""

import json
import uuid

import cases
import pytest
from daemons import Agent, approle
from live_check import run_check
from servers import wait_until

pytestmark = pytest.mark.vault
BACK_OFF_SECONDS = 330  # The first back-off takes at most 15 s, but a slow test may let it grow to 5 min.
SOCKET = 'listener "unix" { address = "@/agent.sock" }\n'
EVERY_SECOND = 'template_config { static_secret_render_interval = "1s" }\n'


class Site:
    """An agent whose role has one policy, which begins without rules. Every mount's name begins with the tag."""

    def __init__(self, scratch, server):
        self.root, self.tag, self.rules = server.vault(), f"r{uuid.uuid4().hex[:8]}", []
        role = f"auth/{self.tag}/role/r"
        self.root.write(f"sys/auth/{self.tag}", {"type": "approle"})
        self.root.write(role, {"token_policies": self.tag, "role_id": self.tag})
        login = approle(lambda: self.tag, lambda: self.root.write(f"{role}/secret-id", {})["data"]["secret_id"],
                        keys=f'mount_path = "auth/{self.tag}"')
        self.agent = Agent(scratch, server.address, server.ca_file, login=login)

    def allow(self, *paths):
        self.rules += [f'path "{path}" {{ capabilities = ["read", "list", "update"] }}' for path in paths]
        self.root.write(f"sys/policies/acl/{self.tag}", {"policy": "\n".join(self.rules)})

    def mount(self, name, engine="kv-v2"):
        self.root.write(f"sys/mounts/{name}", {"type": engine})

    def put(self, mount, name):
        cases.send(self.root, "POST", f"{mount}/data/{name}", {"data": {"key": "value"}})

    def errors(self):
        return [secret["last_error"] for secret in self.agent.status()["secrets"]]

    def start(self, text, failures):
        self.agent.configure(SOCKET + EVERY_SECOND + text).launch()
        wait_until(f"{failures} failing secrets", lambda: self.agent.health() and sum(map(bool, self.errors())) == failures)

    def assert_recovers(self, files):
        """`files` has a part of each file's expected content."""
        def lagging():
            return [name for name, part in files.items() if part not in self.agent.read(name)]

        wait_until(f"the files {lagging()}", lambda: not lagging(), BACK_OFF_SECONDS)
        wait_until("health to be ok", lambda: self.agent.ask("GET", "health").json()["status"] == "ok")
        assert self.agent.log().count("logged in to Vault") == 1


@pytest.fixture
def site(scratch, pair):
    site = Site(scratch, pair.bao)
    yield site
    site.agent.stop()


def template(name, text):
    return f'template {{ destination = "@/{name}"  contents = {json.dumps(text)} }}\n'


def reader(kind, mount):
    """Return the configuration that writes the file named like the mount, from a path without data/ or metadata/."""
    if kind == "block":
        return f'secret "{mount}" {{ path = "{mount}/value"  file "@/{mount}" {{}} }}\n'
    if kind == "secrets":
        return template(mount, f"{{{{ secrets `{mount}/` }}}}")
    return template(mount, f"{{{{ with {kind} `{mount}/value` }}}}{{{{ .Data.data.key }}}}{{{{ end }}}}")


def test_late_policy_mount_or_engine_takes_effect(site):
    """Each secret has its own mount, so that it cannot learn of the repair from another."""
    kinds = ("block", "secret", "optionalSecret", "secrets")
    late_policy, late_mount, wrong_engine = ({f"{site.tag}-{case}-{kind}": kind for kind in kinds} for case in "pme")
    mounts = late_policy | late_mount | wrong_engine

    def allow(names):
        site.allow(*(f"{name}/{path}" for name in names for path in ("data/value", "metadata/*")))

    for name in late_policy:
        site.mount(name)
    for name in wrong_engine:
        site.mount(name, "transit")
    allow(late_mount | wrong_engine)
    site.start("".join(reader(kind, name) for name, kind in mounts.items()), failures=len(mounts))

    for name in wrong_engine:
        assert site.root.raw("DELETE", f"sys/mounts/{name}")[0] == 204
    for name in late_mount | wrong_engine:
        site.mount(name)
    for name in mounts:
        site.put(name, "value")
    allow(late_policy)
    site.assert_recovers(dict.fromkeys(mounts, "value"))


def test_late_pki_mount_takes_effect_for_a_certificate_and_a_trust_bundle(site):
    pki = site.tag
    site.start(f'certificate "leaf" {{ path = "{pki}/sign/web"  common_name = "a.test"  ttl = "1h"  file "@/leaf" {{}} }}\n'
               f'secret "trust" {{ path = "{pki}/issuers"  format = "ca-bundle"  file "@/trust" {{}} }}\n', failures=2)
    site.mount(pki, "pki")
    site.root.write(f"{pki}/root/generate/internal", {"common_name": "root", "key_type": "ec", "ttl": "700h"})
    site.root.write(f"{pki}/roles/web", {"allow_any_name": True, "key_type": "any"})
    site.allow(f"{pki}/sign/web", f"{pki}/issuer/+")
    site.assert_recovers({"leaf": "BEGIN CERTIFICATE", "trust": "BEGIN CERTIFICATE"})


def test_proxy_remembers_no_refusal(site):
    path = f"{site.tag}/data/app"
    site.start(f'proxy "p" {{ allow {{ user = "@UID" }}\n path "{path}" {{ capabilities = ["read"]  cache = "1h" }} }}\n', failures=0)
    site.agent.wait_log("logged in")
    statuses = [site.agent.ask("GET", f"/v1/{path}").status]
    for repair in (lambda: site.mount(site.tag), lambda: site.allow(f"{site.tag}/data/other"), lambda: site.allow(path)):
        repair()
        site.put(site.tag, "other")  # It waits until the new mount works.
        statuses.append(site.agent.ask("GET", f"/v1/{path}").status)
    site.put(site.tag, "app")
    assert [*statuses, site.agent.ask("GET", f"/v1/{path}").status] == [403, 403, 403, 404, 200]


def test_deleted_secret_is_explained_until_it_is_restored(site):
    kv, deleted = site.tag, "this version of the secret was deleted or destroyed (404)"
    reboot, hint = "; the agent's copy will not survive a reboot", "; a loop over a folder can skip it with optionalSecret"
    site.mount(kv)
    site.allow(f"{kv}/*")
    for name in ("app", "shops/a", "shops/b", "shops/b"):
        site.put(kv, name)
    loop = "{{ range secrets `KV/shops` }}[{{ (secret (print `KV/shops/` .)).Data.data.key }}]{{ end }}".replace("KV", kv)
    site.start(template("out", loop) + f'secret "app" {{ path = "{kv}/app"  refresh = "1s"  file "@/app" {{}} }}\n', failures=0)
    site.agent.wait_ready()

    site.root.write(f"{kv}/destroy/app", {"versions": [1]})
    site.root.write(f"{kv}/delete/shops/b", {"versions": [2]})
    reasons = {f"reading failed: {kv}/data/app: {deleted}{reboot}",
               f"reading failed: {kv}/data/shops/b: {deleted}; kv undelete can restore version 2{reboot}{hint}"}
    wait_until("both errors", lambda: sum(map(bool, site.errors())) == 2)
    assert set(site.errors()) == {None, *reasons}
    health = site.agent.ask("GET", "health").text
    assert all(reason in health for reason in reasons), health

    site.root.write(f"{kv}/undelete/shops/b", {"versions": [2]})
    site.put(kv, "app")
    wait_until("the errors to end", lambda: not any(site.errors()), BACK_OFF_SECONDS)
    site.assert_recovers({"out": "[value][value]", "app": "value"})


@pytest.mark.parametrize(("setting", "verb"), [('state_dir = "none"', "will"), ('on_stop = "revoke"', "will"),
                                               ('on_stop = "auto"', "may")])
def test_deleted_value_ends_at_a_restart_if_nothing_is_saved(site, setting, verb):
    kv = site.tag
    site.mount(kv)
    site.allow(f"{kv}/*")
    site.put(kv, "app")
    site.agent.configure(f'{SOCKET}{setting}\nsecret "app" {{ path = "{kv}/app"  refresh = "1s"  file "@/app" {{}} }}',
                         state_dir="state_dir" not in setting).start()
    site.root.write(f"{kv}/delete/app", {"versions": [1]})
    wait_until("the error", lambda: any(site.errors()))
    (error,) = site.errors()
    assert error.endswith(f"; the agent's copy {verb} not survive a restart")


def test_live_check_suggests_optional_secret_only_for_a_deleted_secret_of_a_template(site):
    kv = site.tag
    site.mount(kv)
    site.allow(f"{kv}/*")
    site.put(kv, "app")
    site.put(kv, "entry")
    for name in ("app", "entry"):
        site.root.write(f"{kv}/delete/{name}", {"versions": [1]})
    site.agent.configure(f'secret "app" {{ path = "{kv}/app"  file "@/app" {{}} }}\n'
                         + "".join(template(name, f"{{{{ secret `{kv}/{name}` }}}}") for name in ("entry", "typo")))
    rows = run_check(site.agent, 1)
    assert [name for name, text in rows.items() if "optionalSecret" in text] == ["entry"]
    assert sum("there is no secret at" in text for text in rows.values()) >= 3
