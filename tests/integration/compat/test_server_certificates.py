"""Good and bad server certificates on both agents. An agent has accepted a certificate if its login reaches the server."""

import contextlib
import dataclasses
import datetime
import ipaddress
import os
import ssl

import pytest
from connect_proxy import connect_proxy
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from daemons import Agent
from programs import bao_program, is_vault
from vault import FakeVault

HOST, WILDCARD = "vault-0.vault-internal", "*.vault-internal"
PEM = serialization.Encoding.PEM
WRONG_NAME, NO_ISSUER = "tls_server_name that the certificate lists", "unable to get local issuer"
CHAIN_REMEDY = "with trusted copies of cross-signed CAs first"
TEMPLATE = """
template_config { static_secret_render_interval = "1s" }
template {
  contents = "{{ (secret `kv/app`).Data.password }}"
  destination = "@/out"
}
"""
KEYS = {name: ec.generate_private_key(ec.SECP256R1()) for name in ("root", "foreign", "third", "issuer", "server")}


def certificate(subject, issuer, *extensions, days=1, signer=None):
    def name(text):
        return x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, text)])

    end = datetime.datetime.now(datetime.UTC) + datetime.timedelta(days)
    builder = (x509.CertificateBuilder().subject_name(name(subject)).issuer_name(name(issuer))
               .public_key(KEYS.get(subject, KEYS["server"]).public_key()).serial_number(x509.random_serial_number())
               .not_valid_before(end - datetime.timedelta(2)).not_valid_after(end))
    for extension in extensions:
        builder = builder.add_extension(extension, critical=False)
    return builder.sign(KEYS[signer or issuer], hashes.SHA256()).public_bytes(PEM)


def ca(subject, issuer, *extensions, length=None, **options):
    return certificate(subject, issuer, x509.BasicConstraints(True, length), *extensions, **options)


def leaf(name, issuer="root", *extensions, subject="server", **options):
    entry = x509.IPAddress(ipaddress.ip_address(name)) if name[0].isdigit() else x509.DNSName(name)
    return certificate(subject, issuer, x509.SubjectAlternativeName([entry]), *extensions, **options)


ROOT, FOREIGN_ROOT = ca("root", "root"), ca("foreign", "foreign")


@dataclasses.dataclass
class Case:
    chain: bytes
    error: str = ""  # Our message, or empty if we accept the certificate.
    host: str = HOST  # With a proxy, the host of the address. Otherwise tls_server_name.
    proxy: str = ""
    proxy_name: str = "127.0.0.1"
    proxy_issuer: str = "root"
    system_trust: bool = False
    trusted: bytes = ROOT  # The content of ca_cert. If it is empty, ca_cert is not set.
    system_bundle: bytes = b""  # Replaces the content of the system's bundle.
    differs: bool = False  # The reference decides the other way; see MIGRATING.md.


TRUSTED_COPY = ca("issuer", "root")
FOREIGN_CHAIN = leaf(WILDCARD, "issuer") + ca("issuer", "foreign")
ELSEWHERE_ONLY = x509.NameConstraints([x509.DNSName("elsewhere")], None)
CLIENTS_ONLY = x509.ExtendedKeyUsage([x509.ExtendedKeyUsageOID.CLIENT_AUTH])

CASES = {
    "exact_name": Case(leaf(HOST)),
    "other_name": Case(leaf("vault-1.vault-internal"), WRONG_NAME),
    "wildcard": Case(leaf(WILDCARD)),
    "wildcard_in_upper_case": Case(leaf(WILDCARD.upper())),
    "wildcard_with_system_trust": Case(leaf(WILDCARD), system_trust=True),
    "other_wildcard_with_system_trust": Case(leaf("*.other"), WRONG_NAME, system_trust=True),
    "other_wildcard": Case(leaf("*.other"), WRONG_NAME),
    "longer_wildcard": Case(leaf(WILDCARD + ".other"), WRONG_NAME),
    "wildcard_with_nul": Case(leaf(WILDCARD + "\0.other"), WRONG_NAME),
    "wildcard_for_two_labels": Case(leaf(WILDCARD), WRONG_NAME, "a." + HOST),
    "wildcard_for_no_label": Case(leaf(WILDCARD), WRONG_NAME, "vault-internal"),
    "partial_wildcard": Case(leaf("vault-*.vault-internal"), WRONG_NAME),
    "two_wildcards": Case(leaf("*.*"), WRONG_NAME),
    "wildcard_of_three_labels": Case(leaf("*.vault.svc"), host="vault.vault.svc"),
    "ip_address": Case(leaf("127.0.0.1"), host=""),
    "other_ip_address": Case(leaf("127.0.0.2"), WRONG_NAME, ""),
    "wildcard_for_an_ip_address": Case(leaf("*.0.0.1"), WRONG_NAME, ""),
    "only_common_name": Case(certificate(HOST, "root"), differs=True),
    "wildcard_in_common_name": Case(certificate(WILDCARD, "root"), WRONG_NAME),
    "common_name_beside_a_name": Case(leaf("other", subject=HOST), WRONG_NAME),
    "common_name_beside_an_ip_address": Case(leaf("127.0.0.1", subject=HOST), WRONG_NAME),
    "expired": Case(leaf(WILDCARD, days=-1), "has expired"),
    "not_yet_valid": Case(leaf(WILDCARD, days=3), "not yet valid"),
    "self_signed": Case(leaf(WILDCARD, "server"), "self-signed"),
    "wrong_signature": Case(leaf(WILDCARD, signer="foreign"), "login request failed"),
    "for_clients": Case(leaf(WILDCARD, "root", CLIENTS_ONLY), "purpose"),
    "foreign_chain": Case(FOREIGN_CHAIN, NO_ISSUER),
    "trusted_copy_first": Case(leaf(WILDCARD, "issuer") + TRUSTED_COPY + ca("issuer", "foreign")),
    "trusted_copy_second": Case(FOREIGN_CHAIN + TRUSTED_COPY),
    "trusted_copy_third": Case(FOREIGN_CHAIN + ca("foreign", "foreign") + ca("issuer", "third") + TRUSTED_COPY),
    "trusted_copy_for_an_ip_address": Case(leaf("127.0.0.1", "issuer") + ca("issuer", "foreign") + TRUSTED_COPY, host=""),
    "trusted_copy_for_another_name": Case(FOREIGN_CHAIN + TRUSTED_COPY, WRONG_NAME, "vault.other"),
    "trusted_copy_for_another_ip_address": Case(FOREIGN_CHAIN + TRUSTED_COPY, WRONG_NAME, ""),
    "cross_signed_root": Case(FOREIGN_CHAIN + ca("foreign", "foreign") + ca("foreign", "root")),
    "cross_signed_root_with_short_path": Case(FOREIGN_CHAIN + ca("foreign", "third") + ca("foreign", "root", length=0), NO_ISSUER),
    "two_cas_with_the_trusted_copy_second": Case(
        leaf(WILDCARD, "issuer") + ca("issuer", "third") + ca("issuer", "foreign") + ca("foreign", "third") + ca("foreign", "root"),
        CHAIN_REMEDY, differs=True),
    "two_cas_with_the_trusted_copy_first": Case(
        FOREIGN_CHAIN + ca("foreign", "root") + ca("issuer", "third") + ca("foreign", "third")),
    "foreign_chain_with_its_root": Case(FOREIGN_CHAIN + ca("foreign", "foreign"), CHAIN_REMEDY),
    "copy_is_untrusted": Case(FOREIGN_CHAIN + ca("issuer", "third") + ca("third", "third"), NO_ISSUER),
    "copy_is_expired": Case(FOREIGN_CHAIN + ca("issuer", "root", days=-1), NO_ISSUER),
    "copy_has_wrong_signature": Case(FOREIGN_CHAIN + ca("issuer", "root", signer="third"), NO_ISSUER),
    "copy_is_no_ca": Case(FOREIGN_CHAIN + certificate("issuer", "root", x509.BasicConstraints(False, None)), NO_ISSUER),
    "copy_is_for_other_names": Case(FOREIGN_CHAIN + ca("issuer", "root", ELSEWHERE_ONLY), NO_ISSUER),
    "copy_is_for_clients": Case(FOREIGN_CHAIN + ca("issuer", "root", CLIENTS_ONLY), NO_ISSUER),
    "intermediate_as_ca_cert": Case(FOREIGN_CHAIN, trusted=ca("issuer", "foreign")),
    "system_ca_without_ca_cert": Case(leaf(HOST, "foreign"), system_bundle=FOREIGN_ROOT, trusted=b""),
    "ca_cert_beside_system_ca": Case(leaf(HOST), system_bundle=FOREIGN_ROOT),
    "system_ca_beside_ca_cert": Case(leaf(HOST, "foreign"), NO_ISSUER, system_bundle=FOREIGN_ROOT),
    "https_proxy_from_system_ca": Case(leaf(HOST), proxy="https", proxy_issuer="foreign", system_bundle=FOREIGN_ROOT, differs=True),
    "https_proxy_to_system_ca": Case(leaf(HOST, "foreign"), "login request failed", proxy="https", system_bundle=FOREIGN_ROOT),
    "http_proxy_wildcard": Case(FOREIGN_CHAIN + TRUSTED_COPY, proxy="http"),
    "http_proxy_name_of_the_proxy": Case(leaf("127.0.0.1"), WRONG_NAME, proxy="http"),
    "https_proxy_exact_name": Case(leaf(HOST, "issuer") + ca("issuer", "foreign") + TRUSTED_COPY, proxy="https"),
    "https_proxy_name_of_the_proxy": Case(leaf("127.0.0.1"), WRONG_NAME, proxy="https"),
    "https_proxy_with_name_of_the_server": Case(leaf(HOST), WRONG_NAME, proxy="https", proxy_name=HOST),
    "https_proxy_wildcard": Case(leaf(WILDCARD), WRONG_NAME, proxy="https", differs=True),
}


class Site(contextlib.ExitStack):
    def __init__(self, scratch, directory):
        super().__init__()
        self.scratch, self.file = scratch, directory / "server.pem"
        self.ca_file = directory / "ca.pem"
        self.bundle = directory / "system.pem"

    def context(self, chain, context=None):
        key = KEYS["server"].private_bytes(PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
        self.file.write_bytes(chain + key)
        context = context or ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.file)
        return context

    def vault(self, chain):
        vault = self.enter_context(contextlib.closing(FakeVault(tls=False)))
        vault.tls = self.context(chain)
        vault.model.kv["kv/app"] = {"password": "hunter2"}
        return vault

    def proxy(self, case):
        tls = self.context(leaf(case.proxy_name, case.proxy_issuer)) if case.proxy == "https" else None
        return self.enter_context(connect_proxy(tls)).url

    def replace_system_bundle(self, agent, content):
        """Only this agent sees the change. A libcurl from conda-forge has a bundle of its own, which LIBCURL_BUNDLE names."""
        self.bundle.write_bytes(content)
        self.bundle.chmod(0o644)
        for path in filter(None, ["/etc/ssl/certs/ca-certificates.crt", os.environ.get("LIBCURL_BUNDLE")]):
            agent.before += ["unshare", "--mount", "sh", "-ec", 'mount --bind "$0" "$1"; shift; exec "$@"', str(self.bundle), path]

    def launch(self, which, vault, case):
        self.ca_file.write_bytes(case.trusted)
        agent = Agent(self.scratch, f"https://{case.host if case.proxy else '127.0.0.1'}:{vault.port}",
                      "" if case.system_trust or not case.trusted else str(self.ca_file), mode="agent",
                      program=bao_program() if which == "reference" else "")
        agent.env["VAULT_MAX_RETRIES"] = "0"
        if case.system_trust:
            agent.env["SSL_CERT_FILE"] = str(self.ca_file)
        if case.system_bundle:
            self.replace_system_bundle(agent, case.system_bundle)
        if case.proxy:
            agent.env["HTTPS_PROXY"] = self.proxy(case)
        elif case.host:
            agent.vault_lines.append(f'tls_server_name = "{case.host}"')
        self.callback(agent.stop)
        return agent.configure(TEMPLATE).launch()


@pytest.fixture
def site(scratch, tmp_path):
    with Site(scratch, tmp_path) as site:
        yield site


def is_accepted(agent, vault):
    failure = "tls: failed to" if agent.is_reference else "login request failed"
    agent.process.wait_for("a login or an error", lambda: vault.requests() or failure in agent.log())
    return bool(vault.requests())


@pytest.mark.parametrize("agent", ["ours", "reference"])
@pytest.mark.parametrize("name", [pytest.param(name, marks=[pytest.mark.root] if case.system_bundle else [])
                                  for name, case in CASES.items()])
def test_certificate(site, name, agent):
    case = CASES[name]
    vault = site.vault(case.chain)
    running = site.launch(agent, vault, case)
    expected = bool(case.error) if case.differs and agent == "reference" else not case.error
    if case.system_bundle and agent == "reference" and not is_vault():
        expected = True  # Unlike Vault, OpenBao adds ca_cert to the system's CAs.
    assert is_accepted(running, vault) == expected, running.log()
    assert agent == "reference" or case.error in running.log()


def test_two_cas_are_accepted_once_the_issuing_ca_is_trusted(site):
    case = dataclasses.replace(CASES["two_cas_with_the_trusted_copy_second"], trusted=ROOT + ca("issuer", "foreign"))
    vault = site.vault(case.chain)
    assert is_accepted(site.launch("ours", vault, case), vault)


def test_connection_is_reused_but_its_session_is_not_resumed(site):
    vault = site.vault(FOREIGN_CHAIN + TRUSTED_COPY)
    running = site.launch("ours", vault, CASES["wildcard"])
    running.process.wait_for("a reused connection", lambda: len(vault.requests()) > vault.connects)
    site.context(leaf("*.other"), vault.tls)  # The context keeps its keys for session tickets.
    vault.drop_connections()
    running.wait_log(WRONG_NAME)
    site.context(leaf(WILDCARD), vault.tls)
    vault.model.kv["kv/app"] = {"password": "changed"}
    running.process.wait_for("the new value", lambda: running.read("out") == "changed")


@pytest.mark.parametrize("agent", ["ours", "reference"])
@pytest.mark.parametrize(("first", "second", "listed", "expected"), [
    (HOST, "vault-1.vault-internal", WILDCARD, True),
    ("vault.vault.svc", HOST, WILDCARD, True),
    (HOST, "127.0.0.1", "127.0.0.1", True),
    (HOST, "vault-1.vault-internal", HOST, False),
    (HOST, "vault.other", WILDCARD, False),
    (HOST, "a." + HOST, WILDCARD, False),
    (HOST, "127.0.0.1", WILDCARD, False),
])
def test_redirect_is_verified_for_its_own_host(site, first, second, listed, expected, agent):
    standby, active = site.vault(leaf(first)), site.vault(leaf(listed))
    for path in ("auth/approle/login", "auth/token/lookup-self"):
        standby.script(path, [{"status": 307, "headers": {"Location": f"https://{second}:{active.port}/v1/{path}"}, "forever": True}])
    running = site.launch(agent, standby, Case(b"", host=first, proxy="http"))
    assert is_accepted(running, active) == expected and active.connects > 0, running.log()
