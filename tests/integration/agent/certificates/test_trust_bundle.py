"""A trust bundle, and the printed policy for the reads about a CA, on a real PKI engine."""

import hashlib
import re
import shutil
import ssl
import stat
import subprocess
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


def test_cross_signed_roots_are_judged_as_the_recipe_says(pki):
    old, new, agent = pki.add_root("example.com"), pki.add_root("example.com"), pki.configure(BUNDLE)
    copy_of_new = pki.cross_sign(new, "example.com", signer=old)
    pki.vault.write(f"{pki.mount}/roles/app", {"allow_any_name": True, "key_type": "ec", "ttl": "1h"})
    leaves = [pki.vault.write(f"{pki.mount}/issuer/{root['issuer_id']}/issue/app", {"common_name": "a.test"})["data"]["certificate"]
              for root in (old, new)]

    def accepted():
        command = ["openssl", "verify", "-no-CApath", "-CAfile", agent.dir / "trust.pem"]
        return [subprocess.run(command, input=leaf, text=True, capture_output=True, check=False).returncode == 0 for leaf in leaves]

    pki.grant_printed_policy()
    agent.start()
    pki.wait_bundle(old, new)
    assert accepted() == [True, True]
    pki.delete(copy_of_new)  # Vault cannot build the chains of two roots with one name that sign each other.
    copy_of_old = pki.cross_sign(old, "example.com", signer=new)
    pki.delete(old)
    pki.wait_bundle(copy_of_old, new)
    assert accepted() == [True, True]
    pki.delete(copy_of_old)
    pki.wait_bundle(new)
    assert accepted() == [False, True]


def test_bundle_is_built_under_a_quota_that_is_smaller_than_its_scan(pki):
    roots, agent = [pki.add_root() for _ in range(2)], pki.configure(BUNDLE.replace('"1s"', '"1h"'))
    pki.grant_printed_policy()
    pki.vault.write(f"sys/quotas/rate-limit/{pki.mount}", {"path": f"{pki.mount}/", "rate": 3})
    agent.start()
    pki.wait_bundle(*roots)


@pytest.mark.skipif(not shutil.which("keytool"), reason="keytool is not installed")
@pytest.mark.parametrize("has_password", [False, True])
def test_java_reads_each_root_from_the_truststore(pki, has_password):
    roots, agent = [pki.add_root("one subject") for _ in range(2)], pki.agent
    setting = 'password_file = "@/password"' if has_password else ""
    pki.configure(BUNDLE.replace("  path =", f'  file "@/trust.p12" {{ format = "pkcs12"  {setting} }}\n  path ='))
    path = agent.dir / "trust.p12"
    (agent.dir / "password").write_text("changeit\n")

    def trusted(password="changeit"):
        command = ["keytool", "-J-XX:TieredStopAtLevel=1", "-J-Duser.language=en", "-list", "-keystore", path, "-storepass", password]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        return set(re.findall(r"(?m)^(\w+), .*trustedCertEntry", done.stdout))

    fingerprints = [hashlib.sha256(ssl.PEM_cert_to_DER_cert(root["certificate"])).hexdigest() for root in roots]
    pki.grant_printed_policy()
    agent.start()
    assert trusted() == set(fingerprints)
    assert trusted("another") == (set() if has_password else set(fingerprints))
    before = path.read_bytes()
    assert agent.stop() == 0
    path.unlink()
    agent.start()
    assert path.read_bytes() == before
    pki.delete(roots[1])
    wait_until("a new truststore", lambda: path.read_bytes() != before)
    assert trusted() == {fingerprints[0]}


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
