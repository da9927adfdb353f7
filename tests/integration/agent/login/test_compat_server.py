"""Login namespaces and `vault token revoke -self` against the real server."""

import itertools
import json

import pytest
from daemons import Agent
from servers import is_vault, wait_until

pytestmark = pytest.mark.vault
NUMBERS = itertools.count()
NEEDS_NAMESPACES = pytest.mark.skipif(is_vault(), reason="namespaces are an Enterprise feature")


@pytest.mark.parametrize(("vault_keys", "method_keys"), [
    ("", 'mount_path = "auth/{tag}"'),
    pytest.param('namespace = "{tag}/team"', 'namespace = "{tag}" mount_path = "auth/{tag}"', marks=NEEDS_NAMESPACES),
    pytest.param('namespace = "{tag}"', 'mount_path = "team/auth/{tag}"', marks=NEEDS_NAMESPACES),
], ids=["no-namespace", "login-in-parent", "namespace-in-mount-path"])
def test_login_renewal_and_revocation(scratch, pair, vault_keys, method_keys):
    root, tag = pair.bao.vault(), f"compat{next(NUMBERS)}"
    login = secrets = relative = ""
    if vault_keys:
        root.write(f"sys/namespaces/{tag}")
        root.write(f"{tag}/sys/namespaces/team")
        secrets = f"{tag}/team/"
        login, relative = (f"{tag}/", "") if "namespace" in method_keys else (secrets, "team/")
    root.write(f"{secrets}sys/mounts/{tag}", {"type": "pki"})
    root.write(f"{secrets}{tag}/root/generate/internal", {"common_name": "ca", "key_type": "ec", "ttl": "24h"})
    root.write(f"{secrets}{tag}/roles/r", {"allow_any_name": True, "generate_lease": True, "key_type": "ec", "ttl": "1h"})
    role = f"{login}auth/{tag}/role/r"
    root.write(f"{login}sys/auth/{tag}", {"type": "approle"})
    root.write(f"{login}sys/policies/acl/{tag}", {"policy": 'path "*" { capabilities = ["read", "update"] }'})
    root.write(role, {"token_policies": tag, "token_ttl": "4s" if vault_keys else "1h", "token_max_ttl": "1h", "role_id": tag})
    secret_id = root.write(f"{role}/secret-id")["data"]["secret_id"]
    agent = Agent.as_vault(scratch, pair.bao.address, ca_file=pair.bao.ca_file, role_id=tag, secret_id=secret_id)
    agent.configure(f'template {{\n destination = "@/out"\n contents = <<EOF\n'
                    f'{{{{ (secret "{relative}{tag}/issue/r" "common_name=a").Data.serial_number }}}}\nEOF\n}}\n'
                    'listener "unix" { address = "@/agent.sock" }')
    agent.edit("vault {", "vault {\n" + vault_keys.format(tag=tag))
    agent.edit('method "approle" {', 'sink "file" { config = { path = "@/.vault-token" } }\n'
               'method "approle" {\n' + method_keys.format(tag=tag))

    def data(method, path, body=None):
        return json.loads(root.raw(method, path, body)[1]).get("data") or {}

    def own_tokens():
        accessors = data("GET", f"{login}auth/token/accessors?list=true").get("keys", [])
        tokens = [data("POST", f"{login}auth/token/lookup-accessor", {"accessor": a}) for a in accessors]
        return [token for token in tokens if tag in token.get("policies", [])]

    try:
        agent.start()
        root.write(role, {"token_ttl": "1h"})
        agent.process.wait_for("a token with the longer TTL", lambda: any(token["ttl"] > 60 for token in own_tokens()))
        result = agent.command("token", "revoke", "-self")
        assert result.returncode == 0, result.stdout + agent.log()
        assert agent.wait() == 0
        wait_until("the token to be gone", lambda: not own_tokens(), 30)
    finally:
        agent.stop()
    certificate = f"{secrets}{tag}/cert/{agent.read('out').strip()}"
    wait_until("the lease to be revoked", lambda: data("GET", certificate)["revocation_time"], 30)
