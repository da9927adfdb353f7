"""Mounts, paths, lifetimes and responses as the real server has them. Each test mounts its own engines."""

import base64
import itertools
import json

import pytest

from daemons import Agent, policy_of, token_file
from servers import is_vault, wait_until

pytestmark = pytest.mark.vault
NUMBERS = itertools.count()
EVERYTHING = 'path "*" { capabilities = ["create", "read", "update", "list"] }'


class Setup:
    """One agent with a token file, and engines whose names begin with a tag."""

    def __init__(self, scratch, bao):
        self.tag = f"e{next(NUMBERS)}"
        self.bao, self.vault = bao, bao.vault()
        self.agent = Agent(scratch, bao.address, bao.ca_file, login=token_file(""))
        self.dir, self.read = self.agent.dir, self.agent.read

    def mount(self, name, kind, prefix="", **more):
        path = f"{self.tag}{name}"
        self.vault.write(f"{prefix}sys/mounts/{path}", {"type": kind, **more})
        return path

    def put(self, path, body):
        """A new or upgraded KV version 2 mount refuses requests for a moment."""
        wait_until(f"a write to {path}", lambda: self.vault.raw("POST", path, body)[0] < 300, 30)

    def configure(self, blocks, namespace=""):
        self.agent.vault_lines = [f'namespace = "{namespace}"'] if namespace else []
        self.agent.configure(blocks)

    def printed_policy(self):
        return policy_of(str(self.dir / "agent.hcl"))

    def start(self, policy=EVERYTHING, prefix=""):
        self.vault.write(f"{prefix}sys/policies/acl/{self.tag}", {"policy": policy})
        if not self.read("token"):
            auth = self.vault.write(f"{prefix}auth/token/create", {"policies": [self.tag], "ttl": "1h"})["auth"]
            (self.dir / "token").write_text(auth["client_token"])
        self.agent.launch()

    def stop(self):
        assert self.agent.stop() == 0, self.read("log")

    def template(self, name, path, body):
        contents = json.dumps(f"{{{{ with secret {path} }}}}{body}{{{{ end }}}}")
        return f'template {{ contents = {contents}  destination = "{self.dir}/{name}"  perms = "0600" }}\n'

    def secret(self, name, path, more=""):
        return f'secret "{name}" {{ path = "{path}"  {more}\n file "{self.dir}/{name}" {{ }} }}\n'

    def until(self, what, condition):
        return self.agent.process.wait_for(what, condition)

    def expect(self, name, text=""):
        return self.until(f"{text!r} in {name}", lambda: text in self.read(name) and self.read(name))


@pytest.fixture
def s(scratch, pair):
    setup = Setup(scratch, pair.bao)
    yield setup
    if not setup.agent.is_stopped:
        setup.stop()


EVERY_SECOND = 'template_config { static_secret_render_interval = "1s" }\n'
V2_VALUE = "{{ .Data.data.p }}"


@pytest.mark.skipif(is_vault(), reason="namespaces are an Enterprise feature")
def test_mount_in_a_child_of_the_login_namespace(s):
    s.vault.write(f"sys/namespaces/{s.tag}")
    s.vault.write(f"{s.tag}/sys/namespaces/team")
    kv = s.mount("kv", "kv-v2", prefix=f"{s.tag}/team/")
    s.put(f"{s.tag}/team/{kv}/data/app", {"data": {"p": "one"}})
    s.configure(s.template("out", f'"team/{kv}/app"', V2_VALUE), namespace=s.tag)
    s.start(prefix=f"{s.tag}/")
    s.expect("out", "one")


def test_forbidden_mount_does_not_hide_its_sibling(s):
    forbidden, allowed = s.mount("teams/a", "kv-v2"), s.mount("teams/b", "kv-v2")
    s.put(f"{allowed}/data/app", {"data": {"p": "one"}})
    s.configure(s.secret("first", f"{forbidden}/x") + s.secret("out", f"{allowed}/app") + s.secret("last", f"{forbidden}/y"))
    s.start(f'path "{allowed}/*" {{ capabilities = ["read"] }}')
    s.expect("out", "one")


def test_auth_mount_does_not_replace_a_kv_mount_of_the_same_name(s):
    kv = s.mount("kubernetes", "kv-v2")
    s.vault.write(f"sys/auth/{kv}", {"type": "approle"})
    s.vault.write(f"auth/{kv}/role/r", {"token_ttl": 77})
    s.put(f"{kv}/data/app", {"data": {"p": "one"}})
    nested = f'{V2_VALUE} {{{{ with secret "auth/{kv}/role/r" }}}}{{{{ .Data.token_ttl }}}}{{{{ end }}}}'
    s.configure(EVERY_SECOND + s.template("out", f'"{kv}/app"', nested))
    s.start()
    s.expect("out", "one 77")
    s.put(f"{kv}/data/app", {"data": {"p": "two"}})
    s.expect("out", "two 77")
    assert "failed" not in s.read("log")


@pytest.mark.parametrize("restart", [False, True])
def test_enabling_versioning_is_noticed(s, restart):
    kv = s.mount("kv", "kv")
    s.put(f"{kv}/app", {"p": "one"})
    s.configure(s.secret("out", f"{kv}/app", 'refresh = "1s"'))
    s.start(s.printed_policy())
    s.expect("out", "one")
    if restart:
        s.stop()
    s.vault.write(f"sys/mounts/{kv}/tune", {"options": {"version": "2"}})
    s.put(f"{kv}/data/app", {"data": {"p": "two"}})
    if restart:
        s.start(s.printed_policy())
    assert json.loads(s.expect("out", "two")) == {"p": "two"}


def test_saved_version_1_mount_does_not_leave_version_2_data_wrapped(s):
    kv = s.mount("kv", "kv")
    s.put(f"{kv}/app", {"p": "one"})
    s.configure(s.secret("out", f"{kv}/app"))
    s.start()
    s.expect("out", "one")
    s.stop()
    s.vault.write(f"sys/mounts/{kv}/tune", {"options": {"version": "2"}})
    s.put(f"{kv}/data/app", {"data": {"p": "two"}})
    s.configure(s.secret("out", f"{kv}/data/app"))
    s.start()
    assert json.loads(s.expect("out", "two")) == {"p": "two"}


@pytest.mark.parametrize("name", ["teams/a", "-kv/prod"])
def test_printed_policy_covers_a_kv_mount_with_a_slash(s, name):
    kv = s.mount(name, "kv-v2")
    s.put(f"{kv}/data/app/db", {"data": {"p": "one"}})
    listing = f'{V2_VALUE} {{{{ secrets "{kv}" }}}} {{{{ secrets "{kv}/app" }}}}'
    s.configure(s.template("out", f'"{kv}//app/./db"', listing))
    s.start(s.printed_policy())
    s.expect("out", "one [app/] [db]")


def make_pki(s, **role):
    pki = s.mount("pki", "pki")
    s.vault.write(f"{pki}/root/generate/internal", {"common_name": "root", "key_type": "ec", "ttl": "24h"})
    s.vault.write(f"{pki}/roles/r", {"allow_any_name": True, "ttl": "1h", **role})
    return pki


def certificate(s, path):
    return f'certificate "tls" {{ path = "{path}"  common_name = "a"  grace = "1s"\n file "{s.dir}/tls" {{ }} }}\n'


def test_printed_policy_lets_a_certificates_lease_be_revoked(s):
    pki = make_pki(s, key_type="ec", generate_lease=True)
    s.configure(s.template("out", f'"{pki}/issue/r" "common_name=a"', "{{ .LeaseID }}"))
    s.start(s.printed_policy())
    s.expect("out", f"{pki}/issue/r/")
    s.stop()
    token = s.vault.with_token(s.read("token"))
    assert token.raw("POST", "sys/leases/revoke", {"lease_id": s.read("out"), "sync": True})[0] == 204


@pytest.mark.parametrize(("role", "key_types"), [
    ({}, ["ec-p256", "rsa-2048"]),
    ({"key_bits": 3072}, ["ec-p256", "rsa-2048", "rsa-3072"]),
    pytest.param({"key_bits": 4096}, ["rsa-2048", "rsa-4096"], marks=pytest.mark.slow),
    ({"key_type": "ec", "key_bits": 384}, ["ed25519", "ec-p256", "ec-p384"]),
    ({"key_type": "ed25519"}, ["ec-p256", "ed25519"]),
])
def test_advice_on_a_refused_key_leads_to_a_certificate(s, role, key_types):
    block = certificate(s, f"{make_pki(s, **role)}/sign/r")

    def start_with(key_type):
        s.configure(block.replace("{", f'{{ key_type = "{key_type}" ', 1))
        s.start()

    for refused, advised in itertools.pairwise(key_types):
        start_with(refused)
        s.expect("log", f'key_type is "{refused}": set key_type in the certificate block to "{advised}"')
        s.stop()
    start_with(key_types[-1])
    s.expect("tls", "BEGIN CERTIFICATE")


def test_no_key_type_is_advised_if_none_fits_the_role(s):
    s.configure(certificate(s, f"{make_pki(s, key_type='ec', key_bits=521)}/sign/r"))
    s.start()
    s.expect("log", "to a type and size that the role accepts")


def test_values_with_a_lifetime_and_no_lease_are_refreshed(s):
    """The default refresh interval is five minutes."""
    kv = s.mount("kv", "kv")
    s.put(f"{kv}/app", {"p": "one", "ttl": "2s"})
    s.vault.write(f"sys/auth/{s.tag}", {"type": "approle"})
    s.vault.write(f"auth/{s.tag}/role/child", {"secret_id_ttl": "3s"})
    s.vault.write(f"auth/{s.tag}/role/agent", {"token_policies": [s.tag]})
    s.vault.write(f"identity/oidc/key/{s.tag}", {"algorithm": "ES256", "allowed_client_ids": ["*"]})
    s.vault.write(f"identity/oidc/role/{s.tag}", {"key": s.tag, "ttl": "3s"})
    login = {"role_id": s.vault.read(f"auth/{s.tag}/role/agent/role-id")["data"]["role_id"],
             "secret_id": s.vault.write(f"auth/{s.tag}/role/agent/secret-id")["data"]["secret_id"]}
    (s.dir / "token").touch(0o600)  # an identity token needs a login with an entity
    (s.dir / "token").write_text(s.vault.write(f"auth/{s.tag}/login", login)["auth"]["client_token"])
    s.configure(s.template("kv", f'"{kv}/app"', "{{ .Data.p }}")
                + s.template("id", f'"auth/{s.tag}/role/child/secret-id" ""', "{{ .Data.secret_id }}")
                + s.template("jwt", f'"identity/oidc/token/{s.tag}"', "{{ .Data.token }}"))
    s.start()
    first = {name: s.expect(name) for name in ("kv", "id", "jwt")}
    s.put(f"{kv}/app", {"p": "two", "ttl": "2s"})
    s.until("three new values", lambda: all(s.read(name) != value for name, value in first.items()))


def test_kv_metadata_reaches_a_template_without_a_new_version(s):
    kv = s.mount("kv", "kv-v2")
    s.put(f"{kv}/data/app", {"data": {"p": "one"}})
    s.configure(s.secret("block", f"{kv}/data/app", 'refresh = "1s"')
                + s.template("out", f'"{kv}/data/app"', "{{ .Data.metadata.version }} {{ or .Data.metadata.custom_metadata `` }}"))
    s.start()
    s.expect("out", "1 ")
    s.put(f"{kv}/data/app", {"data": {"p": "one"}})
    s.expect("out", "2 ")
    s.put(f"{kv}/metadata/app", {"custom_metadata": {"owner": "ops"}})
    s.expect("out", "owner:ops")
    assert s.read("log").count("block: version") == 1


def test_template_paths_are_cleaned_and_decoded(s):
    kv = s.mount("kv", "kv-v2")
    paths = {"app/db": ["data/app//db", "./app/x/../db", "data/app/db/?version=1"], "my%20app": ["my%20app", "my app"],
             "100%25": ["100%", "100%25"]}
    for stored in paths:
        s.put(f"{kv}/data/{stored}", {"data": {"p": stored}})
    cases = [(stored, written) for stored, all_written in paths.items() for written in all_written]
    s.configure("".join(s.template(f"out{i}", f'"{kv}/{written}"', V2_VALUE) for i, (_, written) in enumerate(cases)))
    s.start(s.printed_policy())
    for i, (stored, _) in enumerate(cases):
        assert s.expect(f"out{i}") == stored


@pytest.mark.parametrize("path", ["auth//token/create", "kv/../auth/token/./create", "auth/token/%6Cookup-self"])
def test_token_guard_sees_the_cleaned_path(s, path):
    s.configure(s.template("out", f'(print "{path}")', "{{ .Data }}"))
    s.start()
    s.expect("log", "returns a Vault token")
    assert not s.read("out")


def test_kv_subkeys_and_config(s):
    plain, shadowed = s.mount("kv", "kv-v2"), s.mount("kv2", "kv-v2")
    s.put(f"{plain}/data/app", {"data": {"p": "one"}})
    s.put(f"{shadowed}/data/config", {"data": {"p": "mine"}})
    s.configure(s.secret("keys", f"{plain}/subkeys/app") + s.secret("engine", f"{plain}/config", 'refresh = "1s"')
                + s.secret("mine", f"{shadowed}/config", 'refresh = "1s"'))
    s.start(s.printed_policy())
    assert json.loads(s.expect("keys"))["subkeys"] == {"p": None}
    s.expect("engine", "max_versions")
    s.expect("mine", "mine")
    s.put(f"{plain}/config", {"max_versions": 77})
    s.vault.call("DELETE", f"{shadowed}/metadata/config")
    s.expect("engine", "77")
    s.expect("log", "mine: reading failed")
    assert json.loads(s.read("mine")) == {"p": "mine"}


@pytest.mark.parametrize("restart", [False, True])
def test_kv_secret_named_config_replaces_the_settings_once_it_exists(s, restart):
    kv = s.mount("kv", "kv-v2")
    s.put(f"{kv}/config", {"max_versions": 77})
    s.configure(s.secret("out", f"{kv}/config", "" if restart else 'refresh = "1s"'))
    s.start(s.printed_policy())
    s.expect("out", "max_versions")
    if restart:
        s.stop()
    s.put(f"{kv}/data/config", {"data": {"p": "mine"}})
    if restart:
        s.start(s.printed_policy())
    assert json.loads(s.expect("out", "mine")) == {"p": "mine"}


def test_certificate_does_not_survive_an_identity_change(s):
    def use_new_token(policy):
        auth = s.vault.write("auth/token/create", {"policies": [policy], "ttl": "1h"})["auth"]
        (s.dir / "token").write_text(auth["client_token"])

    pki = s.mount("pki", "pki")
    s.vault.write(f"{pki}/root/generate/internal", {"common_name": "ca", "key_type": "ec", "ttl": "24h"})
    s.vault.write(f"{pki}/roles/r", {"allow_any_name": True, "key_type": "ec", "ttl": "1h"})
    s.configure(s.template("out", f'"{pki}/issue/r" "common_name=a.test"', "{{ .Data.serial_number }}"))
    s.start()
    first = s.expect("out")
    use_new_token(s.tag)
    s.until("a new certificate", lambda: s.read("out") not in ("", first))
    s.stop()

    (s.dir / "out").unlink()
    use_new_token("default")
    s.agent.edit("vault {", "template_config { exit_on_retry_failure = true }\nvault { retry { num_retries = -1 }")
    for _ in range(2):  # The second run finds the weak token in the saved state.
        assert s.agent.run("-exit-after-auth") != 0 and "permission denied" in s.agent.log(), s.agent.log()
        assert not s.read("out")
    assert s.agent.stop() == 1


def test_decrypting_is_not_limited_by_the_mint_budget(s):
    transit = s.mount("transit", "transit")
    s.vault.write(f"{transit}/keys/k")
    batch = [{"plaintext": base64.b64encode(b"v%d," % i).decode()} for i in range(110)]
    results = s.vault.write(f"{transit}/encrypt/k", {"batch_input": batch})["data"]["batch_results"]
    each = f'{{{{ with secret "{transit}/decrypt/k" "ciphertext=%s" }}}}{{{{ .Data.plaintext | base64Decode }}}}{{{{ end }}}}'
    contents = json.dumps("".join(each % r["ciphertext"] for r in results))
    s.configure(f'template {{ contents = {contents}  destination = "{s.dir}/out" }}')
    s.start()
    assert s.expect("out") == "".join(f"v{i}," for i in range(110))


def test_warnings_are_logged_once_per_version_and_survive_a_restart(s):
    transit = s.mount("transit", "transit")
    s.vault.write(f"{transit}/keys/k")
    call = f'"{transit}/hmac/k" "input=YQ==" "bogus=1"'
    s.configure(EVERY_SECOND + s.template("out", call, "{{ range .Warnings }}<{{ . }}>{{ end }}"))
    s.start()
    s.expect("out", "[bogus]>")
    s.until("three requests", lambda: sum(e["type"] == "response" and e["request"].get("path") == f"{transit}/hmac/k"
                                          for e in s.bao.audit_entries()) >= 3)
    s.stop()
    (s.dir / "out").unlink()
    s.start()
    s.expect("out", "[bogus]>")
    assert s.read("log").count("warning from Vault: Endpoint ignored") == 1


def test_responses_without_an_envelope(s):
    s.configure(s.template("health", '"sys/health"', "sealed={{ .Data.sealed }}")
                + s.template("issuer", '"identity/oidc/.well-known/openid-configuration"', "{{ .Data.issuer }}")
                + s.secret("jwks", "identity/oidc/.well-known/keys") + s.secret("leader", "sys/leader"))
    s.start(s.printed_policy())
    s.expect("health", "sealed=false")
    s.expect("issuer", "/v1/identity/oidc")
    assert "keys" in json.loads(s.expect("jwks"))
    assert "ha_enabled" in json.loads(s.expect("leader"))


@pytest.mark.parametrize("kind", ["kv", "kv-v2"])
def test_moved_mount_does_not_make_an_optional_secret_absent(s, kind):
    kv = s.mount("kv", kind)
    path, body = (f"{kv}/app", {"p": "one"}) if kind == "kv" else (f"{kv}/data/app", {"data": {"p": "one"}})
    s.put(path, body)
    contents = f"{{{{ with optionalSecret `{kv}/app` }}}}{{{{ .Data }}}}{{{{ else }}}}absent{{{{ end }}}}"
    s.configure(f'{EVERY_SECOND}listener "unix" {{ address = "{s.agent.socket}" }}\n'
                f'template {{ contents = "{contents}"  destination = "{s.dir}/out"  perms = "0600" }}')
    s.start()
    s.expect("out", "one")

    s.vault.write("sys/remount", {"from": kv, "to": f"{kv}-moved"})
    s.until("a verdict", lambda: "absent" in s.read("out") or "no handler" in s.agent.ask("GET", "health").text)
    assert "one" in s.read("out")

    s.until("the move", lambda: s.vault.raw("POST", "sys/remount", {"from": f"{kv}-moved", "to": kv})[0] < 300)
    s.until("the recovery", lambda: s.agent.ask("GET", "health").json()["status"] == "ok")
    assert s.vault.raw("DELETE", path)[0] == 204
    s.expect("out", "absent")


def test_default_is_not_stored_while_the_mount_is_missing(s):
    """The write would be retried, and could overwrite the secret as soon as its mount is back."""
    kv = s.mount("kv", "kv")
    s.put(f"{kv}/app", {"p": "stored"})
    path = f"{kv}-moved/app"
    s.configure(s.template("out", f'"{path}"', f'{{{{ .Data.p }}}}{{{{ else }}}}{{{{ $_ := secret "{path}" "p=default" }}}}'))
    s.start()
    s.agent.wait_log("no handler")
    s.vault.write("sys/remount", {"from": kv, "to": f"{kv}-moved"})
    s.expect("out", "stored")
    assert s.vault.call("GET", path)["data"] == {"p": "stored"}


def test_version_of_a_secret_needs_kv_version_2(s):
    kv = s.mount("kv", "kv")
    s.put(f"{kv}/app", {"p": "one"})
    s.configure(s.secret("out", f"{kv}/app?version=1") + s.secret("newest", f"{kv}/app?version=0"))
    s.start()
    s.expect("newest", "one")
    s.until("a verdict", lambda: s.read("out") or "keeps no versions" in s.read("log"))
    assert not s.read("out")
    s.vault.write(f"sys/mounts/{kv}/tune", {"options": {"version": "2"}})
    s.put(f"{kv}/data/app", {"data": {"p": "two"}})
    s.expect("out", "one")
