"""A PKI mount on a real server, with an agent that uses it."""

import uuid

from daemons import Agent, policy_of, token_file
from servers import wait_until


class Pki:
    """A PKI mount and an agent whose token has a policy of the same name."""

    def __init__(self, scratch, server):
        self.server, self.vault, self.mount = server, server.vault(), f"ca{uuid.uuid4().hex[:8]}"
        self.vault.write(f"sys/mounts/{self.mount}", {"type": "pki"})
        token = self.vault.write("auth/token/create", {"policies": [self.mount], "ttl": "1h"})["auth"]["client_token"]
        self.agent = Agent(scratch, server.address, server.ca_file, login=token_file(token))

    def configure(self, text):
        return self.agent.configure('listener "unix" { address = "@/agent.sock" }\n' + text.replace("MOUNT", self.mount))

    def grant_printed_policy(self):
        self.vault.write(f"sys/policies/acl/{self.mount}", {"policy": policy_of(self.agent.config_file)})

    def add_root(self, name=None):
        request = {"common_name": name or uuid.uuid4().hex, "key_type": "ec"}
        return self.vault.write(f"{self.mount}/root/generate/internal", request)["data"]

    def cross_sign(self, root, name, signer):
        """As in Vault's tutorial. Return the new issuer."""
        request = {"common_name": name, "key_ref": root["key_id"]}
        csr = self.vault.write(f"{self.mount}/intermediate/cross-sign", request)["data"]["csr"]
        request = {"common_name": name, "csr": csr, "ttl": "9h"}
        pem = self.vault.write(f"{self.mount}/issuer/{signer['issuer_id']}/sign-intermediate", request)["data"]["certificate"]
        (issuer,) = self.vault.write(f"{self.mount}/intermediate/set-signed", {"certificate": pem})["data"]["imported_issuers"]
        return {"issuer_id": issuer, "certificate": pem}

    def delete(self, issuer):
        self.vault.call("DELETE", f"{self.mount}/issuer/{issuer['issuer_id']}")

    def wait_bundle(self, *roots):
        expected = "".join(sorted(root["certificate"] + "\n" for root in roots))
        wait_until("the bundle", lambda: self.agent.read("trust.pem") == expected)
        assert self.agent.ask("GET", "secrets/trust").json()["data"] == {"ca_cert": expected}
        self.wait_health("ok")

    def wait_health(self, status, reason=""):
        def reached():
            health = self.agent.ask("GET", "health")
            return health.json()["status"] == status and reason in health.text

        wait_until(f"health to be {status}", reached)
