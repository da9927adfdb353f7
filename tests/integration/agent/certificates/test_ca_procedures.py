"""The procedures of docs/RECIPES.md that replace a CA, on both sites, and after Vault has refused a command.

test_root_rotation.py runs them under traffic.
"""

import re
import subprocess

import pytest

import provision
from manual import replace_all
from operating import vault_format  # noqa: F401
from recipes import block, blocks
from sites import follow, host, hosts, prefix, refuse, site  # noqa: F401

pytestmark = pytest.mark.vault
RECIPE = "Mutual TLS"


class Authority:
    """Gives a host the recipe's two tiers and files. The root's mount also has a partner's root, which no procedure may touch."""

    def __init__(self, host, site):  # noqa: F811
        self.host, self.vault, self.mount = host, host.vault, "pki" if site == "tutorial" else "ca/roots"
        self.vault.call("DELETE", f"sys/mounts/{self.mount}")
        provision.mount(self.vault, self.mount, "pki", max_lease="87600h")
        self.old_root, partner = (self.add_root(name) for name in ("Example root", "Partner root"))
        self.vault.write(f"{self.mount}/roles/partner", {"issuer_ref": partner, "key_type": "ec", "ttl": "1h"})
        self.partner = self.vault.write(f"{self.mount}/issue/partner", {"common_name": "localhost"})["data"]["certificate"]
        (self.new_intermediate, self.renew_certificate, self.new_root, self.distribute_root, self.make_default,
         self.delete_root) = map(self.adapt, blocks(RECIPE, "sh"))

        host.sh(self.new_intermediate.replace("Example intermediate", "First intermediate"))
        if site != "tutorial":
            issuer = self.vault.read(f"{host.pki_mount}/config/issuers")["data"]["default"]
            host.sh(f"vault patch pki_int/roles/notes issuer_ref={issuer}")
        if 'secret "trust"' not in host.config.read_text():
            trust, certificate = re.sub(r".*on_change.*\n", "", self.adapt(block(RECIPE, "hcl"))).split("\ncertificate ")
            host.add(trust)
            host.edit('certificate "tls" {', 'certificate "tls" {\n' + re.search(r"  file .*", certificate)[0])
            host.reload()
        self.first = self.next_certificate()
        assert self.is_trusted(self.first) and self.is_trusted(self.partner)

    def add_root(self, name):
        request = {"common_name": name, "key_type": "ec", "ttl": "87600h"}
        return self.vault.write(f"{self.mount}/root/generate/internal", request)["data"]["issuer_id"]

    def adapt(self, text):
        return replace_all(text, {"pki/": f"{self.mount}/", "OLD_ID": self.old_root})

    def certificate(self):
        return (self.host.reader.home / "run/out/peer.pem").read_text()

    def next_certificate(self):
        self.host.sh(self.renew_certificate)
        return self.certificate()

    def is_trusted(self, pem):
        """Return whether a peer accepts this certificate and chain after its next refresh."""
        self.host.sh("leasekeeper rotate trust && leasekeeper wait trust")
        home = self.host.reader.home
        (home / "presented.pem").write_text(re.sub(r"(?s)-----BEGIN [A-Z ]*KEY.*?KEY-----\n", "", pem))
        command = "openssl verify -no-CApath -no-CAstore -CAfile run/out/trust.pem -untrusted presented.pem presented.pem"
        done = subprocess.run(command.split(), cwd=home, capture_output=True, text=True, check=False, timeout=60)
        assert done.returncode == 0 or "verification failed" in done.stderr, done.stderr
        return done.returncode == 0

    def default_issuers(self):
        return [self.vault.read(f"{mount}/config/issuers")["data"]["default"] for mount in (self.mount, self.host.pki_mount)]

    def check_new_root(self):
        assert not self.is_trusted(self.first)
        assert all(map(self.is_trusted, (self.certificate(), self.next_certificate(), self.partner)))


def name_in(output, field):
    """Return the common name that `openssl x509` printed as the subject or issuer."""
    return re.search(rf"^{field}=CN ?= ?(.*)", output, re.M)[1]


@pytest.fixture
def ca(host, site):  # noqa: F811
    return Authority(host, site)


def test_hosts_move_to_the_new_intermediate_whichever_command_was_refused(host, ca):  # noqa: F811
    before = ca.default_issuers()
    for index, verb in enumerate(re.findall(r"vault (\w+)", ca.new_intermediate)):
        if verb != "read":  # Anybody may read the root's certificate.
            assert "subject=" not in refuse(host, ca.new_intermediate, index).stdout
            assert (ca.default_issuers() == before) == (verb != "patch")
    assert ca.is_trusted(ca.next_certificate())

    printed = host.sh(ca.new_intermediate)
    assert name_in(printed, "issuer") == "Example root"
    assert name_in(host.sh(ca.renew_certificate), "issuer") == name_in(printed, "subject")
    assert all(map(ca.is_trusted, (ca.certificate(), ca.first, ca.partner)))


def test_replacing_the_root_ends_only_the_old_roots_trust(host, ca, follow):  # noqa: F811
    def nobody_has_the_new_root():
        assert host.run(ca.distribute_root).returncode != 0

    def the_intermediate_shows_the_old_root():
        assert name_in(host.sh(ca.new_intermediate), "issuer") == "Example root"

    follow(ca.new_root, after_refusal=nobody_has_the_new_root)
    host.sh(ca.distribute_root)
    follow(ca.make_default, after_refusal=the_intermediate_shows_the_old_root)
    printed = follow(ca.new_intermediate)
    assert name_in(printed, "issuer") == "Example root 2"
    assert name_in(host.sh(ca.renew_certificate), "issuer") == name_in(printed, "subject")
    assert ca.is_trusted(ca.first)
    listed = follow(ca.delete_root)
    assert "root-2" in listed and not re.search(rf"^{ca.old_root}", listed, re.M)
    ca.check_new_root()


def test_starting_the_roots_replacement_again_keeps_the_new_root(host, ca):  # noqa: F811
    switch = ca.distribute_root + ca.make_default + ca.new_intermediate + ca.renew_certificate
    host.sh(ca.new_root + switch)
    assert "already in use" in host.run(ca.new_root).stderr
    host.sh(switch + ca.delete_root)
    ca.check_new_root()
