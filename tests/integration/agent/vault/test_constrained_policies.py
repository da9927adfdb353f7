"""Policies whose rules constrain parameters, wrapping or the length of lists."""

import json
import signal
import urllib.parse

import pytest
from servers import is_vault
from test_vault_engines import s  # noqa: F401

pytestmark = pytest.mark.vault
ONLY_OPENBAO = [pytest.mark.skipif(is_vault(), reason="only OpenBao has pagination_limit")]


def rule(path, capability, constraint=""):
    return f'path "{path}" {{\n capabilities = ["{capability}"]\n {constraint}\n}}\n'


def test_revocation_needs_only_the_parameter_lease_id(s):  # noqa: F811
    mount = s.mount("ssh", "ssh")
    s.vault.write(f"{mount}/roles/otp", {"key_type": "otp", "default_user": "u", "cidr_list": "127.0.0.0/8"})
    path = f"{mount}/creds/otp"

    def leases():
        return s.vault.call("LIST", f"sys/leases/lookup/{path}")["data"]["keys"]

    s.configure(s.secret("out", path, 'grace = "1s"  parameters { ip = "127.0.0.1" }'))
    s.start(rule(path, "update") + rule("sys/leases/revoke", "update", f'allowed_parameters = {{ "lease_id" = ["{path}/*"] }}'))
    s.expect("out")
    first, = leases()
    s.agent.process.popen.send_signal(signal.SIGUSR1)
    s.until("the revocation of the first lease", lambda: first not in leases())


@pytest.mark.parametrize("constraint", ['min_wrapping_ttl = "1s"', 'required_parameters = ["version"]'])
def test_denial_by_a_constraint_is_not_blamed_only_on_a_missing_rule(s, constraint):  # noqa: F811
    path = s.mount("kv", "kv-v2") + "/data/app"
    s.put(path, {"data": {"p": "one"}})
    s.configure(s.secret("out", path))
    s.start(rule(path, "read", constraint))
    s.agent.wait_log("if the policy has that rule, check its constraints on parameters and wrapping")
    s.stop()
    assert s.agent.run("-check=live") == 1
    assert f"the policy has a rule for {path}" in s.agent.log() and "lacks" not in s.agent.log()
    s.start(rule(path, "read"))
    s.expect("out", "one")


NAMES = ["a", "b", "b-1", "b/", "c d&+%", "d/", "e", "f", "g", "h", "i", "j", "k", "l", "\u00e9"]


def list_names(setup, kind):
    """Store NAMES in a new mount, configure a template that lists them, and return the mount."""
    mount = setup.mount("kv", kind)
    for name in NAMES:
        quoted = urllib.parse.quote(name + "x" * name.endswith("/"))
        setup.put(f"{mount}/data/d/{quoted}" if kind == "kv-v2" else f"{mount}/d/{quoted}", {"data": {"p": "x"}})
    contents = json.dumps(f'{{{{ secrets "{mount}/d" | toJSON }}}}')
    setup.configure(f'template {{ contents = {contents}  destination = "{setup.dir}/out"  perms = "0600" }}')
    return mount


@pytest.mark.parametrize("kind", ["kv-v2", "kv"])
@pytest.mark.parametrize("limit", [0, *(pytest.param(limit, marks=ONLY_OPENBAO) for limit in (1, 2))])
def test_list_is_complete_despite_a_pagination_limit(s, kind, limit):  # noqa: F811
    s.start(rule(list_names(s, kind) + "/*", "list", f"pagination_limit = {limit}" if limit else ""))
    assert json.loads(s.expect("out")) == NAMES
    assert "[after" not in s.agent.log()
    s.stop()
    assert s.agent.run("-check=live") == 0, s.agent.log()
