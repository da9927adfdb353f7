"""A request that is meant to fetch a secret changes nothing in Vault, even if the policy allows every write."""

import json
import signal

import pytest
from live_check import parse_rows
from test_vault_engines import EVERYTHING, s  # noqa: F401

pytestmark = pytest.mark.vault
STORED = {"p": "original"}
NAME = 'common_name = "www.example.org"'


@pytest.fixture
def site(s):  # noqa: F811
    """Logs in with a token that may write everywhere. No mount has a name that shows its type."""
    s.vault.write(f"sys/policies/acl/{s.tag}", {"policy": EVERYTHING})
    (s.dir / "token").write_text(s.vault.write("auth/token/create", {"policies": [s.tag], "ttl": "1h"})["auth"]["client_token"])
    return s


def template(site, call, body="done"):
    contents = json.dumps(f"{{{{ with {call} }}}}{body}{{{{ end }}}}")
    return f'template {{ contents = {contents}  destination = "{site.dir}/out"  perms = "0600" }}\n'


def make_pki(site, name):
    mount = site.mount(name, "pki")
    site.vault.write(f"{mount}/root/generate/internal", {"common_name": "CA", "key_type": "ec", "ttl": "24h"})
    site.vault.write(f"{mount}/roles/web", {"allowed_domains": "example.org", "allow_subdomains": True, "key_type": "ec", "ttl": "1h"})
    return mount


def assert_refused(site, blocks, objection, path):
    """Both -check=live and the agent name the objection, and path keeps its content."""
    before = site.vault.call("GET", path)["data"]
    site.configure(blocks)
    assert site.agent.run("-check=live") == 1
    assert objection in parse_rows(site.agent, site.agent.log())["out"]
    site.agent.launch().wait_log("building the request failed")
    assert objection in site.agent.log()
    assert site.vault.call("GET", path)["data"] == before and not site.read("out")


@pytest.mark.quick
def test_version_parameter_is_refused_until_it_moves_to_the_path(site):
    mount = site.mount("apps", "kv-v2")
    for value in ("first", "second"):
        site.put(f"{mount}/data/db", {"data": {"p": value}})
    assert_refused(site, site.secret("out", f"{mount}/db", "parameters { version = 1 }"), "?version=N", f"{mount}/data/db")
    site.stop()
    site.configure(site.secret("out", f"{mount}/db?version=1"))
    site.agent.launch()
    site.expect("out", "first")


def test_template_may_store_a_release_but_not_a_lone_version_number(site):
    mount = site.mount("apps", "kv")
    site.put(f"{mount}/db", STORED)
    assert_refused(site, template(site, f'secret "{mount}/db" "version=1"'), "?version=N", f"{mount}/db")
    site.stop()
    site.configure(template(site, f'secret "{mount}/db" "version=1.2"'))
    assert site.agent.run("-exit-after-auth") == 0
    assert site.vault.call("GET", f"{mount}/db")["data"] == {"version": "1.2"}


def test_template_writes_below_creds_in_kv1_only_after_reading_that_path(site):
    path = site.mount("apps", "kv") + "/creds/db"
    site.put(path, STORED)
    site.put(f"{path}-other", STORED)
    blocks = template(site, f'or (not (secret "{path}-other")) (secret "{path}" "p=new")')
    assert_refused(site, blocks, "read it with optionalSecret first", path)
    site.configure(blocks.replace("-other", ""))
    site.agent.process.popen.send_signal(signal.SIGHUP)
    site.until("the intended write", lambda: site.vault.call("GET", path)["data"] == {"p": "new"})


@pytest.mark.parametrize("operation", ["issue", "sign"])
def test_certificate_block_does_not_overwrite_a_stored_secret(site, operation):
    path = site.mount("certs", "kv") + f"/{operation}/web"
    site.put(path, STORED)
    block = f'certificate "tls" {{ path = "{path}"  {NAME}\n file "{site.dir}/out" {{ }} }}\n'
    assert_refused(site, block, "use the path of a PKI mount", path)


def test_pki_cert_does_not_empty_a_stored_secret(site):
    mount = site.mount("certs", "kv-v2")
    site.put(f"{mount}/data/tls", {"data": STORED})
    assert_refused(site, template(site, f'pkiCert "{mount}/tls"'), "read it with the function secret", f"{mount}/data/tls")


def test_pki_cert_does_not_reset_a_role(site):
    role = make_pki(site, "ca") + "/roles/web"
    call = f'pkiCert "{role}" "common_name=www.example.org"'
    assert_refused(site, template(site, call), "would change Vault's settings", role)
    site.stop()
    site.configure(template(site, call.replace("/roles/", "/issue/"), "{{ .Cert }}"))
    site.start(site.printed_policy())
    site.expect("out", "BEGIN CERTIFICATE")


def test_block_does_not_reset_a_role(site):
    role = make_pki(site, "ca") + "/roles/web"
    assert_refused(site, site.secret("out", role, f"parameters {{ {NAME} }}"), "would change Vault's settings", role)


def test_template_changes_a_role_only_with_a_rule_written_by_hand(site):
    role = make_pki(site, "ca") + "/roles/made"
    site.configure(template(site, f'secret "{role}" "allowed_domains=example.org"'))
    printed = site.printed_policy()
    site.start(printed + f'path "{role}" {{ capabilities = ["read"] }}')
    site.agent.wait_log("write its rule by hand")
    assert "policy needs" not in site.agent.log()
    site.stop()
    assert site.agent.run("-check=live") == 1 and "write its rule by hand" in site.agent.log()
    site.start(printed + f'path "{role}" {{ capabilities = ["update"] }}')
    site.until("the role", lambda: site.vault.raw("GET", role)[0] == 200)


@pytest.mark.parametrize("path", ["kv/app", "secret/data/app", "cubbyhole/app", "pki/roles/web", "database/rotate-role/app"])
def test_spelling_of_a_block_gives_a_warning_and_no_rule(site, path):
    site.configure(site.secret("out", path, "parameters { a = 1 }"))
    checked = site.agent.check()
    assert checked.returncode == 0 and f'secret "out": path "{path}": ' in checked.stdout
    printed = site.printed_policy()
    assert f'# No rule for "{path}": ' in printed and f'path "{path.split("/")[0]}' not in printed


@pytest.mark.parametrize("call", ['pkiCert "kv/data/tls"', 'pkiCert "pki/roles/web" "ttl=1h"', 'secret "kv/app" "version=1"'])
def test_spelling_of_a_call_gives_a_warning_and_no_rule(site, call):
    path = call.split('"')[1]
    site.configure(template(site, call))
    checked = site.agent.check()
    assert checked.returncode == 0 and f': "{path}": ' in checked.stdout
    printed = site.printed_policy()
    assert f'# No rule for "{path}": ' in printed and f'path "{path.split("/")[0]}' not in printed


@pytest.mark.parametrize("path", ["kv/config", "secrets/app", "kv-prod/app/token", "apps/data/db/key", "cubbyhole/app"])
def test_template_that_stores_a_value_gets_no_rule_and_no_warning(site, path):
    site.configure(template(site, f'secret "{path}" "version=1" "a=b"'))
    assert "overwrite" not in site.agent.check().stdout
    assert f"no rule for a template's write to {path}: " in site.agent.command("policy", f"-config={site.agent.config_file}").stdout
    printed = site.printed_policy()
    assert f'# No rule for "{path}": ' in printed and f'path "{path.split("/")[0]}' not in printed


@pytest.mark.parametrize("argument", ["version=latest", "field=p", ""])
def test_argument_of_a_read_is_not_stored(site, argument):
    mount = site.mount("apps", "kv-v2")
    site.put(f"{mount}/data/db", {"data": STORED})
    assert_refused(site, template(site, f'secret "{mount}/db" "{argument}"'), "would overwrite this stored secret", f"{mount}/data/db")


@pytest.mark.parametrize("name", ["-kv", "apps"])
def test_template_stores_a_value_only_with_a_rule_written_by_hand(site, name):
    path = site.mount(name, "kv") + "/app"
    site.put(path, STORED)
    site.configure(template(site, f'secret "{path}" "key=p"'))
    printed = site.printed_policy()
    site.start(printed)
    site.until("a verdict", lambda: "write its rule by hand" in site.agent.log() or site.vault.call("GET", path)["data"] != STORED)
    assert site.vault.call("GET", path)["data"] == STORED and "policy needs" not in site.agent.log()
    site.stop()
    assert site.agent.run("-check=live") == 1 and "write its rule by hand" in site.agent.log()
    site.start(printed + f'path "{path}" {{ capabilities = ["create", "update"] }}')
    site.until("the write", lambda: site.vault.call("GET", path)["data"] == {"key": "p"})
