"""A running agent notices a revoked certificate, and a trust bundle that drops its CA. The simulation has the timing."""

import subprocess

import pytest
from daemons import base_env, bin_dir
from pki_mount import Pki
from servers import wait_until

pytestmark = pytest.mark.vault
ROLE = {"allow_any_name": True, "key_type": "ec", "ttl": "1h"}
DROPPED = "the trust bundle trust has dropped this certificate's CA"


def bundle(mount="MOUNT"):
    return f'secret "trust" {{ path = "{mount}/issuers"  format = "ca-bundle"  refresh = "1s"  file "@/trust.pem" {{}} }}\n'


def certificate(mount="MOUNT"):
    return f"""certificate "tls" {{
  path = "{mount}/sign/web"
  common_name = "a.test"
  verify = "1s"
  mint_burst = 10
  allow {{ user = "@UID" }}
}}
"""


class Site(Pki):
    """A mount with a root and the role `web`, and a second mount for another CA."""

    def __init__(self, scratch, server):
        super().__init__(scratch, server)
        self.root, self.other = self.add_root(), f"{self.mount}-other"
        self.vault.write(f"sys/mounts/{self.other}", {"type": "pki"})
        for mount in (self.mount, self.other):
            self.vault.write(f"{mount}/roles/web", ROLE)

    def start(self, text):
        self.configure(text)
        self.grant_printed_policy()
        self.agent.start()

    def reload(self, text):
        self.configure(text)
        self.grant_printed_policy()
        assert self.agent.ask("POST", "reload").status == 200

    def add_intermediate(self, root, name):
        request = {"common_name": name, "key_type": "ec"}
        csr = self.vault.write(f"{self.other}/intermediate/generate/internal", request)["data"]["csr"]
        signed = self.vault.write(f"{self.mount}/issuer/{root['issuer_id']}/sign-intermediate", {"csr": csr, "ttl": "9h"})["data"]
        imported = self.vault.write(f"{self.other}/intermediate/set-signed", {"certificate": signed["certificate"]})["data"]
        (issuer,) = imported["imported_issuers"]
        self.vault.write(f"{self.other}/config/issuers", {"default": issuer})
        return issuer

    def serial(self):
        return self.agent.ask("GET", "secrets/tls").json()["data"]["serial_number"]

    def lookups(self, serial):
        return len(self.server.audit_entries(containing=f"/cert/{serial}"))

    def rotate(self):
        before = self.serial()
        assert self.agent.ask("POST", "rotate").status == 202
        wait_until("another certificate", lambda: self.serial() != before)

    def wait_trusted(self, *roots):
        expected = "".join(sorted(root["certificate"] + "\n" for root in roots))
        wait_until("the bundle", lambda: self.agent.read("trust.pem") == expected)

    def explain(self):
        command = [f"{bin_dir()}/leasekeeper", "-socket", self.agent.socket, "explain", "tls"]
        return subprocess.run(command, env=base_env(), capture_output=True, text=True, check=True, timeout=60).stdout

    def health(self):
        response = self.agent.ask("GET", "health")
        assert response.status == 200
        return response.json()["status"]


@pytest.fixture
def site(scratch, pair):
    return Site(scratch, pair.bao)


@pytest.mark.quick
def test_verify_replaces_a_revoked_certificate(site):
    site.start(certificate())
    first = site.serial()
    site.vault.write(f"{site.mount}/revoke", {"serial_number": first})
    wait_until("another certificate", lambda: site.serial() != first)
    assert "because the certificate was revoked" in site.agent.log()
    assert site.health() == "ok"


@pytest.mark.ci("the first lookup takes up to 30 s, and must precede the regular replacement")
def test_revoked_certificate_is_replaced_without_verify_or_a_rule_for_the_lookup(site):
    site.start(certificate().replace('verify = "1s"', 'ttl = "90s"'))
    assert "/cert/" not in site.vault.read(f"sys/policies/acl/{site.mount}")["data"]["policy"]
    first = site.serial()
    site.vault.write(f"{site.mount}/revoke", {"serial_number": first})
    wait_until("another certificate", lambda: site.serial() != first)
    assert "because the certificate was revoked" in site.agent.log()


def test_revoked_certificate_is_served_while_its_role_cannot_issue(site):
    site.start(certificate())
    first = site.serial()
    site.vault.call("DELETE", f"{site.mount}/roles/web")
    site.vault.write(f"{site.mount}/revoke", {"serial_number": first})
    site.wait_health("degraded", "unknown role")
    assert "the certificate was revoked" in site.agent.ask("GET", "health").text
    assert (site.health(), site.serial()) == ("degraded", first)
    assert "the last version was revoked" in site.explain()
    site.vault.write(f"{site.mount}/roles/new", ROLE)
    site.reload(certificate().replace("/web", "/new"))
    site.wait_health("ok")
    assert site.serial() != first


def test_verify_warns_once_about_a_role_with_no_store(site):
    site.vault.write(f"{site.mount}/roles/web", {**ROLE, "no_store": True})
    site.start(certificate())
    first = site.serial()
    wait_until("three lookups", lambda: site.lookups(first) >= 3)
    assert site.agent.log().count("check whether the role sets no_store") == 1
    assert (site.health(), site.serial()) == ("ok", first)


@pytest.mark.quick
def test_dropped_root_is_reported_until_the_certificate_has_a_trusted_one(site):
    site.add_intermediate(site.root, "first")
    site.start(bundle() + certificate(site.other))
    first, new = site.serial(), site.add_root()
    site.delete(site.root)
    site.wait_health("degraded", DROPPED)
    assert site.serial() == first
    site.rotate()
    assert site.health() == "degraded"
    site.add_intermediate(new, "second")
    site.rotate()
    assert site.health() == "ok"
    assert site.agent.log().count(DROPPED) == 1


def test_dropped_root_of_a_leased_certificate_in_a_template_is_reported(site):
    site.vault.write(f"{site.mount}/roles/web", {**ROLE, "generate_lease": True})
    contents = "{{ with secret `MOUNT/issue/web` `common_name=a.test` }}{{ .Data.certificate }}{{ end }}"
    site.start(bundle() + f'template {{ destination = "@/out"  contents = "{contents}" }}')
    site.add_root()
    site.delete(site.root)
    site.wait_health("degraded", DROPPED)


def test_orderly_change_of_the_root_reports_nothing(site):
    old_intermediate = site.add_intermediate(site.root, "first")
    site.start(bundle() + certificate(site.other))
    first, new = site.serial(), site.add_root()
    site.add_intermediate(new, "second")
    site.vault.call("DELETE", f"{site.other}/issuer/{old_intermediate}")
    before = site.lookups(first)
    site.wait_trusted(site.root, new)
    wait_until("two more lookups", lambda: site.lookups(first) >= before + 2)
    assert (site.health(), site.serial()) == ("ok", first)
    site.rotate()
    site.delete(site.root)
    site.wait_trusted(new)
    assert site.health() == "ok"
    assert DROPPED not in site.agent.log()


def test_bundle_for_clients_of_another_ca_reports_nothing(site):
    site.vault.write(f"{site.other}/root/generate/internal", {"common_name": "servers", "key_type": "ec"})
    site.start(bundle(site.other) + certificate(site.other))
    site.reload(bundle() + certificate(site.other))
    site.wait_trusted(site.root)
    new = site.add_root()
    site.delete(site.root)
    site.wait_trusted(new)
    assert site.health() == "ok"
    assert DROPPED not in site.agent.log()


def test_stored_value_is_not_shown_as_a_serial_number(site):
    value, kv = "0123456789abcdef0123", f"{site.mount}-kv"
    site.vault.write(f"sys/mounts/{kv}", {"type": "kv"})
    site.vault.write(f"{kv}/tls", {"serial_number": value})
    site.start(f'secret "tls" {{ path = "{kv}/tls"  allow {{ user = "@UID" }} }}')
    site.reload(certificate().replace("/web", "/missing"))
    site.agent.wait_log("unknown role")
    assert site.agent.versions()["tls"] > 0
    assert value not in str(site.agent.status()) + site.agent.log()
