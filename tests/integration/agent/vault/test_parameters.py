"""Secrets that are made by a POST with parameters, on the real server."""

import base64
import subprocess

import pytest

from daemons import policy_text
from ssh_engine import make_ssh, new_key


def test_an_ssh_certificate_is_made_again_before_it_ends(stand):
    mount = make_ssh(stand, ttl="20s")
    stand.start_agent(secrets=f"""
secret "ssh" {{
  path = "{mount}/sign/ops"
  parameters {{
    public_key       = "{new_key(stand)}"
    valid_principals = "ops"
    extensions {{ permit-pty = "" }}
  }}
  allow {{ user = "{stand.ids.app}" }}
}}
""")
    first = stand.secret("ssh")
    assert first["kind"] == "certificate" and first["expires_at"]
    said = subprocess.run(["ssh-keygen", "-L", "-f", "-"], input=first["data"]["signed_key"], capture_output=True, text=True,
                          check=True).stdout
    assert "user certificate" in said and "permit-pty" in said and "\n                ops\n" in said, said
    second = stand.secret("ssh", f"?consumer=looker&after={first['version']}&wait=30s")
    assert second["data"]["serial_number"] != first["data"]["serial_number"]
    assert second["issued_at"] < first["expires_at"], "nobody is left without one"


def test_a_one_time_password_lives_by_its_lease(stand):
    mount = make_ssh(stand, ttl="1h")
    stand.start_agent(secrets=f"""
secret "otp" {{
  path = "{mount}/creds/otp"
  parameters {{ ip = "10.1.2.3" }}
  allow {{ user = "{stand.ids.app}" }}
}}
""")
    secret = stand.secret("otp")
    assert secret["kind"] == "dynamic" and secret["data"]["ip"] == "10.1.2.3" and secret["data"]["key"]
    assert stand.app_peer.ask(stand.agent.socket, "GET", f"/v1/{mount}/creds/otp").status == 405
    assert len(stand.vault.call("LIST", f"sys/leases/lookup/{mount}/creds/otp")["data"]["keys"]) == 1


@pytest.mark.quick
def test_a_data_key_of_transit_is_made_again_at_refresh(stand):
    stand.provision()
    mount = f"{stand.names.prefix}transit"
    path = f"{mount}/datakey/plaintext/app"
    stand.vault.write(f"sys/mounts/{mount}", {"type": "transit"})
    stand.vault.write(f"{mount}/keys/app", {})
    rules = policy_text(stand.names) + f'path "{path}" {{ capabilities = ["update"] }}\n'
    stand.vault.call("PUT", f"sys/policies/acl/{stand.names.policy}", {"policy": rules})
    stand.start_agent(secrets=f'secret "key" {{ path = "{path}"  parameters {{ bits = 128 }}  refresh = "1s"  mint_burst = 100\n'
                              f'allow {{ user = "{stand.ids.app}" }} }}\n')
    first = stand.secret("key")
    second = stand.secret("key", f"?consumer=looker&after={first['version']}&wait=30s")["data"]
    assert second != first["data"] and len(base64.b64decode(second["plaintext"])) == 16
    assert stand.vault.write(f"{mount}/decrypt/app", {"ciphertext": second["ciphertext"]})["data"]["plaintext"] == second["plaintext"]
