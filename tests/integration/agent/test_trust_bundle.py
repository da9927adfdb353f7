"""A trust bundle, and the printed policy for the reads about a CA, on a real PKI engine."""

import stat
import uuid

import pytest
from daemons import Agent, policy_of, token_file
from live_check import run_check
from servers import wait_until

pytestmark = pytest.mark.vault
BUNDLE = """
secret "trust" {
  file "@/trust.pem" { perms = "0644" }
  path = "MOUNT/issuers"
  format = "ca-bundle"
  refresh = "1s"
  allow { user = "@UID" }
  on_change { exec = ["/bin/sh", "-c", "echo >>@/runs"] }
}"""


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

    def add_root(self):
        return self.vault.write(f"{self.mount}/root/generate/internal", {"common_name": uuid.uuid4().hex, "key_type": "ec"})["data"]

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


@pytest.fixture
def pki(scratch, pair):
    return Pki(scratch, pair.bao)


@pytest.mark.quick
def test_bundle_follows_the_issuers_of_its_mount(pki):
    first, second, agent = pki.add_root(), pki.add_root(), pki.configure(BUNDLE)
    pki.grant_printed_policy()
    agent.start()
    pki.wait_bundle(first, second)
    assert stat.S_IMODE((agent.dir / "trust.pem").stat().st_mode) == 0o644
    agent.wait_file("runs", 1)
    pki.vault.write(f"{pki.mount}/issuer/{second['issuer_id']}/revoke", {})
    pki.wait_bundle(first)
    agent.wait_file("runs", 2)
    for root in (second, first):
        pki.vault.call("DELETE", f"{pki.mount}/issuer/{root['issuer_id']}")
    pki.wait_health("degraded", "the mount has no issuers")
    assert agent.read("trust.pem") == first["certificate"] + "\n"
    pki.wait_bundle(pki.add_root())
    assert len(agent.wait_file("runs", 3)) == 3


def test_live_check_builds_the_bundle(pki):
    agent = pki.configure(BUNDLE)
    assert "the mount has no issuers" in run_check(agent, 1)["trust.pem"]
    roots = [pki.add_root() for _ in range(7)]  # Their scan takes more requests than any other secret may.
    assert f'path "{pki.mount}/issuer/+" {{ capabilities = ["read"] }}' in run_check(agent, 1)["trust.pem"]
    pki.grant_printed_policy()
    (agent.dir / "trust.pem").write_text("".join(sorted(root["certificate"] + "\n" for root in roots)))
    (agent.dir / "trust.pem").chmod(0o644)
    assert run_check(agent, 0)["trust.pem"].startswith("identical")
    agent.edit(f"{pki.mount}/issuers", "cubbyhole/issuers")
    assert run_check(agent, 1)["trust.pem"].startswith("fails")


def test_restart_under_the_printed_policy_is_denied_nothing(pki):
    vault, root, intermediate, ssh = pki.vault, pki.mount, f"{pki.mount}-a", f"{pki.mount}-b"
    pki.add_root()
    vault.write(f"sys/mounts/{intermediate}", {"type": "pki"})
    csr = vault.write(f"{intermediate}/intermediate/generate/internal", {"common_name": "a", "key_type": "ec"})["data"]["csr"]
    pem = vault.write(f"{root}/root/sign-intermediate", {"csr": csr, "ttl": "9h"})["data"]["certificate"]
    (issuer,) = vault.write(f"{intermediate}/intermediate/set-signed", {"certificate": pem})["data"]["imported_issuers"]
    vault.write(f"{intermediate}/roles/app", {"allow_any_name": True, "key_type": "ec", "ttl": "1h"})
    vault.write(f"sys/mounts/{ssh}", {"type": "ssh"})
    key = vault.write(f"{ssh}/config/ca", {"key_type": "ed25519"})["data"]["public_key"].strip()
    vault.write(f"{ssh}/roles/app", {"key_type": "ca", "allow_user_certificates": True, "allowed_users": "a", "default_user": "a"})
    agent = pki.configure(f"""
        certificate "tls" {{ path = "{intermediate}/sign/app"  common_name = "a.test"  file "@/tls.pem" {{ }} }}
        template {{
          contents = "{{{{ (secret `{ssh}/sign/app` `public_key={key}`).Data.signed_key }}}}"
          destination = "@/ssh-cert.pub"
        }}""")
    pki.grant_printed_policy()
    checks = {f"{intermediate}/issuer/{issuer}", f"{ssh}/config/ca"}

    def reads():
        return [entry for entry in pki.server.audit_entries(containing=f'"{pki.mount}')
                if entry["type"] == "response" and entry["request"]["operation"] in ("read", "list")]

    agent.start()
    assert agent.stop() == 0
    agent.start()
    wait_until("the checks of both CAs", lambda: checks <= {entry["request"]["path"] for entry in reads()})
    assert [entry["request"]["path"] for entry in reads() if "permission denied" in entry.get("error", "")] == []
