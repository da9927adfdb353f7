"""A trust bundle, and the printed policy for the reads about a CA, on a real PKI engine."""

import hashlib
import re
import shutil
import ssl
import stat
import subprocess

import pytest
from live_check import run_check
from pki_mount import Pki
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
