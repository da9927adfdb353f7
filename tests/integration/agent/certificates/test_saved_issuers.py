"""A restart replaces a saved certificate whose CA is gone or is no longer the default, and keeps any other."""

import uuid
from datetime import UTC, datetime, timedelta

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from daemons import Agent
from servers import wait_until

pytestmark = pytest.mark.vault


@pytest.fixture
def mount():
    return f"ca{uuid.uuid4().hex[:8]}"


def new_agent(scratch, vault, mount, argument, may_read):
    policy = f'path "{mount}/issue/app" {{ capabilities = ["update"] }}\n'
    if may_read:
        policy += f'path "{mount}/{may_read}" {{ capabilities = ["read"] }}\n'
    role = f"auth/approle/role/{mount}"
    vault.write(f"sys/policies/acl/{mount}", {"policy": policy})
    if "approle/" not in vault.read("sys/auth")["data"]:
        vault.write("sys/auth/approle", {"type": "approle"})
    vault.write(role, {"token_policies": mount})
    agent = Agent(scratch, vault.address, vault.ca_file, vault.read(f"{role}/role-id")["data"]["role_id"],
                  vault.write(f"{role}/secret-id", {})["data"]["secret_id"])
    return agent.configure(f"""
        listener "unix" {{ address = "@/agent.sock" }}
        template {{
          contents = "{{{{ (secret `{mount}/issue/app` `{argument}`).Data.serial_number }}}}"
          destination = "@/out"
        }}""")


def one_shot(agent):
    assert agent.run("-exit-after-auth") == 0, agent.log()
    return agent.read("out")


def long_running(agent):
    """Return the version that is served once all checks are over, and nothing but the regular replacement is planned."""
    def settled_version():
        (secret,) = agent.ask("GET", "status").json()["secrets"]
        return secret["next_action"] == "mint" and secret["state"] != "stale" and secret["version"]

    agent.start()
    version = wait_until("the checks to end", settled_version)
    assert agent.stop() == 0
    return version


def new_default_issuer(vault, mount, is_root):
    name = {"common_name": uuid.uuid4().hex, "key_type": "ec"}
    if is_root:
        issuer = vault.write(f"{mount}/root/generate/internal", name)["data"]["issuer_id"]
    else:
        csr = vault.write(f"{mount}/intermediate/generate/internal", name)["data"]["csr"]
        pem = vault.write(f"{mount}-root/root/sign-intermediate", {"csr": csr, "ttl": "9h"})["data"]["certificate"]
        (issuer,) = vault.write(f"{mount}/intermediate/set-signed", {"certificate": pem})["data"]["imported_issuers"]
    vault.write(f"{mount}/config/issuers", {"default": issuer})
    return issuer


@pytest.mark.parametrize("run", [one_shot, long_running])
@pytest.mark.parametrize(("is_root", "may_read"), [(True, ""), (False, "issuer/+"), (False, "")])
def test_certificate_follows_its_issuer(scratch, pair, mount, run, is_root, may_read):
    vault = pair.bao.vault()
    for path in (mount, f"{mount}-root"):
        vault.write(f"sys/mounts/{path}", {"type": "pki"})
    new_default_issuer(vault, f"{mount}-root", is_root=True)
    old = new_default_issuer(vault, mount, is_root)
    new_default_issuer(vault, mount, is_root)
    role = {"allow_any_name": True, "key_type": "ec", "ttl": "1h"}
    vault.write(f"{mount}/roles/app", role | {"issuer_ref": old})
    agent = new_agent(scratch, vault, mount, "common_name=a.test", may_read)
    first = run(agent)
    assert run(agent) == first
    vault.write(f"{mount}/roles/app", role | {"issuer_ref": "default"})
    vault.write(f"{mount}/issuer/{old}/revoke", {})
    assert (run(agent) != first) == bool(is_root or may_read)
    vault.call("DELETE", f"{mount}/issuer/{old}")
    assert run(agent) != first


def test_certificate_follows_the_default_issuer(scratch, pair, mount):
    vault = pair.bao.vault()
    vault.write(f"sys/mounts/{mount}", {"type": "pki"})
    new_default_issuer(vault, mount, is_root=True)
    vault.write(f"{mount}/roles/app", {"allow_any_name": True, "key_type": "ec", "ttl": "1h"})
    agent = new_agent(scratch, vault, mount, "common_name=a.test", "")
    first = one_shot(agent)
    vault.write(f"{mount}/root/generate/internal", {"common_name": "another root", "key_type": "ec"})
    assert one_shot(agent) == first
    new_default_issuer(vault, mount, is_root=True)
    second = one_shot(agent)
    assert first != second == one_shot(agent)


def import_intermediate(vault, mount):
    """Return an issuer with the serial number 0x1000, which OpenSSL's guides give to the first certificate under each root."""
    name = uuid.uuid4().hex
    csr = vault.write(f"{mount}/intermediate/generate/internal", {"common_name": name, "key_type": "ec"})["data"]["csr"]
    request, now = x509.load_pem_x509_csr(csr.encode()), datetime.now(UTC)
    root = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, f"root {name}")])
    builder = x509.CertificateBuilder().issuer_name(root).subject_name(request.subject).public_key(request.public_key())
    builder = builder.serial_number(0x1000).not_valid_before(now - timedelta(days=1)).not_valid_after(now + timedelta(days=1))
    builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
    builder = builder.add_extension(x509.SubjectKeyIdentifier.from_public_key(request.public_key()), critical=False)
    usage = x509.KeyUsage(*[False] * 5, key_cert_sign=True, crl_sign=True, encipher_only=False, decipher_only=False)
    builder = builder.add_extension(usage, critical=True)
    pem = builder.sign(ec.generate_private_key(ec.SECP256R1()), hashes.SHA256()).public_bytes(serialization.Encoding.PEM).decode()
    (issuer,) = vault.write(f"{mount}/intermediate/set-signed", {"certificate": pem})["data"]["imported_issuers"]
    return issuer


def test_issuers_with_one_serial_number_are_told_apart(scratch, pair, mount):
    vault = pair.bao.vault()
    vault.write(f"sys/mounts/{mount}", {"type": "pki"})
    first, second, third = sorted(import_intermediate(vault, mount) for _ in range(3))
    vault.write(f"{mount}/config/issuers", {"default": first})
    role = {"allow_any_name": True, "key_type": "ec", "ttl": "1h"}
    vault.write(f"{mount}/roles/app", role | {"issuer_ref": third})
    agent = new_agent(scratch, vault, mount, "common_name=a.test", "issuer/+")
    under_third = one_shot(agent)
    assert one_shot(agent) == under_third
    vault.write(f"{mount}/roles/app", role | {"issuer_ref": second})
    vault.write(f"{mount}/issuer/{third}/revoke", {})
    under_second = one_shot(agent)
    assert under_third != under_second == one_shot(agent)
    vault.write(f"{mount}/roles/app", role | {"issuer_ref": first})
    for issuer in (second, third):
        vault.call("DELETE", f"{mount}/issuer/{issuer}")
    assert one_shot(agent) != under_second


def test_failing_rotation_of_a_pinned_role_does_not_freeze_its_template(scratch, pair, mount):
    vault = pair.bao.vault()
    vault.write(f"sys/mounts/{mount}", {"type": "pki"})
    pinned = new_default_issuer(vault, mount, is_root=True)
    new_default_issuer(vault, mount, is_root=True)
    vault.write(f"{mount}/roles/app", {"allow_any_name": True, "key_type": "ec", "ttl": "1h", "issuer_ref": pinned})
    agent = new_agent(scratch, vault, mount, "common_name=a.test", "")

    def start_and_expect(word):
        agent.configure(f"""
            listener "unix" {{ address = "@/agent.sock" }}
            template {{
              contents = <<EOT
{{{{ (secret `{mount}/issue/app` `common_name=a.test`).Data.serial_number }}}}
{{{{ (secret `{mount}/cert/ca_chain`).Data.certificate | base64Encode }}}} {word}
EOT
              destination = "@/out"
            }}""").start()
        wait_until(f"the file to end with {word}", lambda: agent.read("out").split()[-1:] == [word])
        return agent.read("out").split()[0]

    serial = start_and_expect("before")
    vault.call("DELETE", f"{mount}/roles/app")
    assert agent.ask("POST", "rotate").status == 202
    wait_until("the rotation to fail", lambda: "unknown role" in agent.log())
    assert agent.stop() == 0
    assert start_and_expect("after") == serial


@pytest.mark.parametrize("may_read", ["config/ca", ""])
def test_ssh_certificate_follows_its_ca(scratch, pair, mount, may_read):
    vault = pair.bao.vault()
    vault.write(f"sys/mounts/{mount}", {"type": "ssh"})
    vault.write(f"{mount}/config/ca", {"key_type": "ed25519"})
    vault.write(f"{mount}/roles/app", {"key_type": "ca", "allow_user_certificates": True, "allowed_users": "a", "default_user": "a"})
    agent = new_agent(scratch, vault, mount, "key_type=ed25519", may_read)
    first = long_running(agent)
    assert long_running(agent) == first
    vault.call("DELETE", f"{mount}/config/ca")
    vault.write(f"{mount}/config/ca", {"key_type": "ed25519"})
    assert (long_running(agent) != first) == bool(may_read)
