"""The agent finds the dates of a CA, Vault's certificate and the secret ID on a real server. The simulation has the timing."""

import re
import subprocess
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from daemons import Agent, base_env, bin_dir, policy_of
from live_check import run_check
from pki_mount import Pki
from servers import wait_until

pytestmark = pytest.mark.vault
CERTIFICATE = 'certificate "tls" { path = "MOUNT/sign/web"  common_name = "a.test"  allow { user = "@UID" } }\n'
DATE = "leasekeeper_dependency_expiry_timestamp_seconds"


def expiring(agent):
    """Return health's warnings, which must affect neither its status nor its reasons."""
    health = agent.ask("GET", "health").json()
    warnings = health.pop("expiring", [])
    assert health == {"status": "ok", "reasons": []}
    return warnings


def strict_status(agent):
    command = [f"{bin_dir()}/leasekeeper", "-socket", agent.socket, "health", "-strict"]
    return subprocess.run(command, env=base_env(), capture_output=True, check=False, timeout=60).returncode


def metric(agent, series):
    found = re.search(rf"^{re.escape(series)} (\S+)$", agent.ask("GET", "metrics").text, re.MULTILINE)
    return float(found[1]) if found else None


def assert_warns(agent, kind, text):
    agent.wait_log(text)
    (warning,) = expiring(agent)
    assert text in warning and warning in agent.status()["warnings"]
    assert metric(agent, f'leasekeeper_dependency_expiring{{kind="{kind}"}}') == 1
    assert strict_status(agent) == 1


def assert_warning_ends(agent):
    wait_until("the warning to end", lambda: not expiring(agent))
    assert strict_status(agent) == 0


def add_old_root(pki):
    """It has ten days of its year left."""
    request = {"common_name": "Old root", "key_type": "ec", "ttl": "240h", "not_before_duration": "8520h"}
    return pki.vault.write(f"{pki.mount}/root/generate/internal", request)["data"]


@pytest.fixture
def pki(scratch, pair):
    made = Pki(scratch, pair.bao)
    made.vault.write(f"{made.mount}/roles/web", {"allow_any_name": True, "key_type": "ec", "ttl": "1h"})
    made.configure(CERTIFICATE)
    made.grant_printed_policy()
    return made


@pytest.mark.quick
def test_old_ca_is_announced_until_a_certificate_comes_from_its_successor(pki):
    old = add_old_root(pki)
    pki.agent.start()
    assert_warns(pki.agent, "issuer", "tls: the CA CN=Old root expires at")
    assert metric(pki.agent, DATE + '{kind="issuer"}') == old["expiration"]
    pki.vault.write(f"{pki.mount}/config/issuers", {"default": pki.add_root()["issuer_id"]})
    assert pki.agent.ask("POST", "rotate/tls").status == 202
    assert_warning_ends(pki.agent)


def test_old_ca_of_vaults_certificate_is_announced_until_its_renewed_copy_is_trusted(pki):
    """The server is shared, so only the agent's copy of its CA is made old."""
    agent, renewed = pki.agent, Path(pki.server.ca_file).read_bytes()
    ca, now = x509.load_pem_x509_certificate(renewed), datetime.now(UTC)
    key = serialization.load_pem_private_key(Path(pki.server.keys, "ca.key").read_bytes(), None)
    end = now + timedelta(days=10)
    builder = (x509.CertificateBuilder().subject_name(ca.subject).issuer_name(ca.subject).public_key(ca.public_key())
               .serial_number(ca.serial_number).not_valid_before(now - timedelta(days=355)).not_valid_after(end))
    for extension in ca.extensions:
        builder = builder.add_extension(extension.value, extension.critical)
    old = builder.sign(key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)
    agent.write_ca(pki.server.ca_file)
    Path(agent.ca_file).write_bytes(old)
    pki.add_root()
    pki.configure(CERTIFICATE)
    notice = f"the TLS certificate {ca.subject.rfc4514_string()} expires at {end:%Y-%m-%dT%H:%M:%SZ}"
    run_check(agent, 0)
    assert notice in agent.log()

    agent.start()
    assert_warns(agent, "vault_tls", notice)
    requests = 'leasekeeper_vault_requests_total{operation="health",code="200"}'
    before = metric(agent, requests) or 0
    Path(agent.ca_file).write_bytes(old + renewed)
    assert agent.ask("POST", "reload").status == 200
    assert_warning_ends(agent)
    assert metric(agent, requests) == before + 1


def test_denied_lookup_names_the_rule_that_repairs_it_and_a_destroyed_id_is_noticed(scratch, pki):
    vault, role = pki.vault, f"auth/approle/role/{pki.mount}"
    pki.add_root()
    if "approle/" not in vault.read("sys/auth")["data"]:
        vault.write("sys/auth/approle", {"type": "approle"})
    vault.write(role, {"token_policies": pki.mount, "secret_id_ttl": "240h", "secret_id_num_uses": 3})
    secret_id = vault.write(f"{role}/secret-id", {})["data"]["secret_id"]
    agent = pki.agent = Agent(scratch, vault.address, vault.ca_file, vault.read(f"{role}/role-id")["data"]["role_id"], secret_id)
    old_policy = policy_of(pki.configure(CERTIFICATE).config_file)
    agent.edit("role_id_file_path", "verify_secret_id = true\nrole_id_file_path").start()
    path = 'path "auth/approle/role/+/secret-id/lookup"'
    rule = path + ' { capabilities = ["update"] }'
    assert_warns(agent, "secret_id", rule)
    assert path in policy_of(agent.config_file) and path not in old_policy

    vault.write(f"sys/policies/acl/{pki.mount}", {"policy": f"{old_policy}\n{rule}"})
    assert agent.ask("POST", "reload").status == 200
    assert_warning_ends(agent)
    record = vault.write(f"{role}/secret-id/lookup", {"secret_id": secret_id})["data"]
    end = datetime.fromisoformat(record["expiration_time"]).timestamp()
    assert metric(agent, DATE + '{kind="secret_id"}') == pytest.approx(end, abs=1)
    assert record["secret_id_num_uses"] == 2

    vault.write(f"{role}/secret-id/destroy", {"secret_id": secret_id})
    assert agent.ask("POST", "reload").status == 200
    assert_warns(agent, "secret_id", "the secret ID has been invalid since")
