"""Sets up Vault's SSH engine, and keys for it to sign."""

import os
import subprocess

from daemons import policy_text


def make_ssh(stand, ttl, **settings):
    """A mount of the SSH engine with a role for certificates and one for one-time passwords. Return: its path."""
    stand.provision(**settings)
    mount = f"{stand.names.prefix}ssh"
    stand.vault.call("POST", f"sys/mounts/{mount}", {"type": "ssh"})
    # On a busy machine, generating the default 4096-bit RSA key can outlast the request.
    stand.vault.call("POST", f"{mount}/config/ca", {"generate_signing_key": True, "key_type": "ed25519"})
    stand.vault.call("POST", f"{mount}/roles/ops", {
        "key_type": "ca", "allow_user_certificates": True, "allowed_users": "*", "ttl": ttl,
        "allowed_extensions": "permit-pty", "algorithm_signer": "default"})
    stand.vault.call("POST", f"{mount}/roles/otp", {"key_type": "otp", "default_user": "ops", "cidr_list": "10.0.0.0/8"})
    rules = policy_text(stand.names) + f'path "{mount}/*" {{ capabilities = ["update"] }}\n'
    stand.vault.call("PUT", f"sys/policies/acl/{stand.names.policy}", {"policy": rules})
    return mount


def new_key(stand):
    path = os.path.join(stand.scratch.top, f"{stand.tag}-key")
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "ops@example", "-f", path], check=True)
    with open(path + ".pub", encoding="ascii") as f:
        return f.read().strip()
