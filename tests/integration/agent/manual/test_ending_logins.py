"""The commands in docs/LEAKS.md that end the AppRole, cert or jwt login of a retired or compromised host."""

import base64
import json
import re
import subprocess
import time

import pytest

from manual import blocks_in, code_in, section_of
from operating import code, vault_format  # noqa: F401
from sites import APPROLE_SITES, enable_login, is_valid, machine_token, new_machine, on_sites
from sites import bystanders, follow, host, hosts, prefix, site  # noqa: F401

# ruff: noqa: F811

pytestmark = pytest.mark.vault

PAGE = "docs/LEAKS.md"
COMPROMISE = section_of(PAGE, "After a compromise")
(REVOKE_TOKENS,) = [block for block in blocks_in(COMPROMISE) if "token revoke" in block]
END_SECRET_ID, TRY_SECRET_ID = blocks_in(section_of(PAGE, "A secret ID"))
END_CERTIFICATE, TRY_CERTIFICATE = blocks_in(section_of(PAGE, "A client certificate"))
END_JWT, TRY_JWT = blocks_in(section_of(PAGE, "A JWT"))


def logs_in(host, attempt):
    done = host.run(attempt)
    if host.policy in done.stdout:
        return True
    assert re.search(r"/login\nCode: (400|403|500)", done.stderr), done.stderr
    return False


@pytest.fixture
def switch(host):
    """A function that restarts the agent with another `method` block. The original login returns after the test."""
    original = host.config.read_text()

    def switch(method):
        host.config.write_text(re.sub(r'method ".*?\n  }\n', host.reader.localize(method) + "\n", original, count=1, flags=re.S))
        host.sh("systemctl restart leasekeeperd && leasekeeper wait")
        assert host.accepts(host.get("db"))

    yield switch
    host.config.write_text(original)
    host.sh("systemctl restart leasekeeperd")
    for method in "cert", "jwt":
        host.vault.call("DELETE", f"sys/auth/{method}")


def retire(host):
    host.add(code("retire an agent", "on_stop") + "\n")
    host.sh("journalctl() { :; }\n" + code("retire an agent", "# systemd").partition("# Compose")[0])


@on_sites(*APPROLE_SITES)
def test_secret_id_of_one_host_ends(host, follow, bystanders):
    role_id, secret_id = new_machine(host, host.role, host.policy)
    other = new_machine(host, host.role, host.policy)
    for name, content in ("role-id", role_id), ("old-secret-id", secret_id):
        (host.reader.home / name).write_text(content + "\n")
    assert logs_in(host, TRY_SECRET_ID)
    follow(END_SECRET_ID)
    assert not logs_in(host, TRY_SECRET_ID) and machine_token(host, *other)
    bystanders.assert_untouched()


def add_certificate_role(host, name):
    enable_login(host, "cert", "cert")
    ca = host.vault.read(f"{host.pki_mount}/cert/ca")["data"]["certificate"]
    host.vault.write(f"auth/cert/certs/{name}", {"certificate": ca, "token_policies": [host.policy], "token_period": "1h"})


def issue(host, name):
    """Write NAME.pem and NAME.key. Return the `method` block that logs in with them, and the serial number."""
    host.vault.write(f"{host.pki_mount}/roles/hosts", {"allow_any_name": True, "key_type": "ec", "ttl": "1h"})
    issued = host.vault.write(f"{host.pki_mount}/issue/hosts", {"common_name": name})["data"]
    certificate, key = (host.reader.home / f"{name}.{suffix}" for suffix in ("pem", "key"))
    certificate.write_text(f"{issued['certificate']}\n{issued['issuing_ca']}\n")
    key.touch(0o600)
    key.write_text(issued["private_key"])
    return f'method "cert" {{ config {{ client_cert = "{certificate}"  client_key = "{key}" }} }}', issued["serial_number"]


def test_certificate_of_a_retired_host_ends(host, follow, switch, bystanders):
    """Another host shares the role. The CA builds its CRL only on a schedule."""
    host.vault.write(f"{host.pki_mount}/config/crl", {"auto_rebuild": True})
    add_certificate_role(host, "notes")
    issue(host, "other")
    switch(issue(host, "old")[0])
    retire(host)
    assert logs_in(host, TRY_CERTIFICATE)
    follow(END_CERTIFICATE)
    assert not logs_in(host, TRY_CERTIFICATE) and logs_in(host, TRY_CERTIFICATE.replace("old.", "other."))
    bystanders.assert_untouched()


@pytest.mark.slow
def test_new_role_accepts_no_certificate_from_a_compromised_host(host, switch):
    add_certificate_role(host, "notes")
    switch(issue(host, "old")[0])
    _, intruders_serial = issue(host, "intruder")
    as_intruder = TRY_CERTIFICATE.replace("old.", "intruder.")
    token = json.loads(host.sh(TRY_CERTIFICATE.replace("token_policies", "token")))

    host.sh("systemctl stop leasekeeperd; vault delete auth/cert/certs/notes")
    host.sh(END_CERTIFICATE)
    host.sh(REVOKE_TOKENS)
    host.sh(code_in(COMPROMISE, "vault write pki_int").replace("SERIAL", intruders_serial))
    host.sh(END_CERTIFICATE)
    add_certificate_role(host, "notes")
    switch(issue(host, "new")[0])
    assert not is_valid(host, token) and not logs_in(host, TRY_CERTIFICATE) and not logs_in(host, as_intruder)


def base64url(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def sign(host, subject):
    """Write SUBJECT.jwt, and return the `method` block that logs in with it."""
    now = int(time.time())
    claims = {"sub": subject, "aud": "vault", "nbf": now - 5, "exp": now + 3600}
    text = ".".join(base64url(json.dumps(part).encode()) for part in ({"alg": "RS256"}, claims))
    signature = subprocess.run(["openssl", "dgst", "-sha256", "-sign", host.reader.home / "issuer.key"], input=text.encode(),
                               capture_output=True, check=True).stdout
    path = host.reader.home / f"{subject}.jwt"
    path.touch(0o600)
    path.write_text(f"{text}.{base64url(signature)}\n")
    return f'method "jwt" {{ config {{ path = "{path}"  role = "{host.role}"  remove_jwt_after_reading = false }} }}'


def add_jwt_role(host, name, **claims):
    host.vault.write(f"auth/jwt/role/{name}", {
        "role_type": "jwt", "user_claim": "sub", "bound_audiences": ["vault"], "token_policies": [host.policy], "token_period": "1h",
        "bound_claims": claims})


@pytest.fixture
def jwt_site(host, switch):
    enable_login(host, "jwt", "jwt")
    public_key = host.sh("openssl genrsa -out issuer.key 2048 && openssl rsa -in issuer.key -pubout")
    host.vault.write("auth/jwt/config", {"jwt_validation_pubkeys": [public_key]})
    add_jwt_role(host, host.role, sub="old")
    switch(sign(host, "old"))


@pytest.mark.usefixtures("jwt_site")
@pytest.mark.parametrize("binding", [{"sub": ["old", "web2"], "aud": "vault"}, {}], ids=["subjects", "audience"])
def test_jwt_of_a_retired_host_ends(host, follow, binding):
    def settings():
        return {key: value for key, value in host.vault.read(f"auth/jwt/role/{host.role}")["data"].items() if value}

    retire(host)
    host.vault.call("DELETE", f"auth/jwt/role/{host.role}")
    add_jwt_role(host, host.role, **binding)
    sign(host, "web2")
    before = settings()
    assert logs_in(host, TRY_JWT)
    for _ in range(2):
        assert "web3" in follow(END_JWT)
        assert not logs_in(host, TRY_JWT) and logs_in(host, TRY_JWT.replace("old.", "web2."))
    assert settings() == {**before, "bound_claims": {**binding, "sub": ["web2", "web3"]}}


@pytest.mark.slow
@pytest.mark.usefixtures("jwt_site")
def test_check_finds_each_role_that_accepts_a_compromised_jwt(host, switch):
    add_jwt_role(host, "any-subject")
    token = host.vault.write("auth/jwt/login", {"role": host.role, "jwt": (host.reader.home / "old.jwt").read_text()})["auth"]
    host.sh("systemctl stop leasekeeperd; vault delete auth/jwt/role/notes")
    assert logs_in(host, TRY_JWT)
    host.sh(END_JWT.replace("role/notes", "role/any-subject"))
    host.sh(REVOKE_TOKENS)
    add_jwt_role(host, host.role, sub="new")
    switch(sign(host, "new"))
    assert not logs_in(host, TRY_JWT) and not is_valid(host, token["client_token"])
