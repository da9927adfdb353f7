"""Sends the same requests through `leasekeeperd proxy` and the reference proxy, and compares what a client gets.

Each proxy has mounts of its own, for whose prefix @ stands. Successes are compared by their fields, and errors by their text.
"""

import contextlib
import dataclasses
import http.client
import json
import re
from typing import Any

import oracle
import pytest
from cryptography.hazmat.primitives.asymmetric import ed25519
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from daemons import Agent, ask
from ports import free_port
from programs import bao_program
from scenario_fixture import TOP, Servers, block
from servers import wait_until

EVERYTHING = ["create", "read", "update", "patch", "delete", "list"]
FORM, MERGE = {"Content-Type": "application/x-www-form-urlencoded"}, {"Content-Type": "application/merge-patch+json"}
SSH_KEY = ed25519.Ed25519PrivateKey.generate().public_key().public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH).decode()
ROOT_CA = {"common_name": "Root", "key_type": "ec", "ttl": "24h"}


@dataclasses.dataclass
class Step:
    status: int  # of our proxy
    line: str
    body: Any = None  # A function is called with the latest JSON response of status 200.
    headers: dict[str, str] | None = None
    observe: Any = None  # Chooses the part of the response that is compared.


def lease(last):
    return {"lease_id": last["lease_id"] or last["data"]["id"]}


def data(body):
    return body["data"]


SCENARIOS = {
    "kv1": [
        Step(404, "GET @/kv/a"), Step(204, "PUT @/kv/a", {"n": 2**63, "s": "é&"}), Step(200, "GET @/kv/a", observe=data),
        Step(200, "LIST @/kv"), Step(404, "LIST @/kv/none"), Step(400, "PUT @/kv/a", {}), Step(400, "PUT @/kv/a", "[]"),
        Step(405, "PATCH @/kv/a", {"n": 1}, MERGE), Step(403, "GET @/kv/denied"), Step(204, "DELETE @/kv/a")],
    "kv2": [
        Step(200, "POST @/kv-v2/data/a", {"data": {"a": 1}}), Step(200, "PATCH @/kv-v2/data/a", {"data": {"b": 2}}, MERGE),
        Step(415, "PATCH @/kv-v2/data/a", {"data": {}}), Step(404, "PATCH @/kv-v2/data/none", {"data": {}}, MERGE),
        Step(400, "POST @/kv-v2/data/a", {"data": {}, "options": {"cas": 1}}), Step(200, "GET @/kv-v2/data/a?version=1"),
        Step(404, "GET @/kv-v2/data/a?version=9"), Step(200, "GET @/kv-v2/subkeys/a"), Step(404, "GET @/kv-v2/a"),
        Step(200, "GET @/kv-v2/metadata/?list=true"), Step(204, "DELETE @/kv-v2/data/a"), Step(404, "GET @/kv-v2/data/a"),
        Step(204, "POST @/kv-v2/undelete/a", {"versions": [2]}), Step(204, "POST @/kv-v2/destroy/a", {"versions": [1]}),
        Step(200, "GET @/kv-v2/metadata/a"), Step(204, "DELETE @/kv-v2/metadata/a")],
    "transit": [
        Step(200, "POST @/transit/encrypt/k", {"plaintext": "YQ=="}),
        Step(200, "POST @/transit/decrypt/k", lambda last: {"ciphertext": last["data"]["ciphertext"]}, observe=data),
        Step(400, "POST @/transit/decrypt/k", {"ciphertext": "a"}), Step(400, "POST @/transit/encrypt/k", {"plaintext": "!"}),
        Step(400, "POST @/transit/encrypt/k", {"batch_input": [{"plaintext": "YQ=="}, {"plaintext": "!"}]}),
        Step(200, "POST @/transit/datakey/plaintext/k"), Step(200, "POST @/transit/hmac/k", {"input": "YQ=="}),
        Step(400, "POST @/transit/sign/k", {"input": "YQ=="}), Step(405, "GET @/transit/encrypt/k"), Step(404, "GET @/transit/a")],
    "pki": [
        Step(200, "POST @/pki/root/generate/internal", ROOT_CA),
        Step(200, "POST @/pki/roles/r", {"allowed_domains": "test", "allow_subdomains": True, "key_type": "ec", "ttl": "1h"}),
        Step(200, "POST @/pki/issue/r", {"common_name": "a.test"}),
        Step(200, "POST @/pki/revoke", lambda last: {"serial_number": last["data"]["serial_number"]}),
        Step(400, "POST @/pki/issue/r", {"common_name": "a.example"}), Step(400, "POST @/pki/sign/r", {"csr": "a"}),
        Step(200, "GET @/pki/crl/pem"), Step(200, "LIST @/pki/certs"), Step(404, "GET @/pki/cert/00")],
    "ssh": [
        Step(200, "POST @/ssh/config/ca", {"key_type": "ed25519"}), Step(200, "GET @/ssh/public_key"),
        Step(204, "POST @/ssh/roles/ca", {"key_type": "ca", "allow_user_certificates": True, "allowed_users": "a"}),
        Step(200, "POST @/ssh/sign/ca", {"public_key": SSH_KEY, "valid_principals": "a"}),
        Step(400, "POST @/ssh/sign/ca", {"public_key": SSH_KEY, "valid_principals": "b"}),
        Step(204, "POST @/ssh/roles/otp", {"key_type": "otp", "default_user": "a", "cidr_list": "127.0.0.1/32"}),
        Step(200, "POST @/ssh/creds/otp", {"ip": "127.0.0.1"}),
        Step(200, "POST @/ssh/verify", lambda last: {"otp": last["data"]["key"]}), Step(400, "POST @/ssh/verify", {"otp": "a"})],
    "totp": [
        Step(200, "POST @/totp/keys/k", {"generate": True, "issuer": "a", "account_name": "b", "qr_size": 0}),
        Step(200, "GET @/totp/code/k"), Step(200, "POST @/totp/code/k", lambda last: {"code": last["data"]["code"]}),
        Step(400, "GET @/totp/code/none")],
    "database": [
        Step(204, "POST database/roles/@", {"db_name": "db", "default_ttl": "1h",
                                            "creation_statements": "CREATE USER '{{name}}' IDENTIFIED BY '{{password}}'"}),
        Step(200, "GET database/creds/@"), Step(200, "PUT sys/leases/renew", lease),
        Step(200, "PUT sys/leases/lookup", lease, observe=lambda body: body["data"]["renewable"]),
        Step(204, "PUT sys/leases/revoke", lease), Step(400, "GET database/creds/none"),
        Step(400, "PUT sys/leases/renew", {"lease_id": "database/creds/none/a"})],
    "public_paths": [
        Step(200, f"GET public/{path}") for path in ("ca/pem", "ca_chain", "cert/ca", "crl/pem", "issuer/default/json",
                                                     "issuer/default/crl/pem")],
    "spellings": [
        Step(204, "PUT sys/leases/revoke", "lease_id=database/creds/none/a", FORM),
        Step(204, "POST @/kv/form/", "a=1&a=2&b=%26+", FORM), Step(200, "GET @/kv/form/", observe=data),
        Step(204, "POST @/kv/form", '{"a":"+"}', FORM), Step(200, "GET /@/kv//form", observe=data),
        Step(200, "GET @/kv/form", headers={"Host": "vault"}), Step(204, "DELETE @/kv/form/"), Step(404, "GET @/kv/form")],
    "server_and_token": [
        Step(200, "GET sys/seal-status", observe=lambda body: body["version"]),
        Step(200, "GET sys/health", observe=lambda body: body["version"]),
        Step(200, "GET sys/mounts", observe=lambda body: body["data"]["@/kv-v2/"]["options"]),
        Step(200, "GET sys/mounts/@/kv-v2", observe=lambda body: body["data"]["options"]),
        Step(200, "GET sys/internal/ui/mounts", observe=lambda body: body["data"]["secret"]["@/kv-v2/"]["options"]),
        Step(200, "PUT auth/token/renew-self", observe=lambda body: (body["auth"]["renewable"], body["auth"]["lease_duration"] > 0)),
        Step(200, "POST auth/userpass/login/app", {"password": "right"}, observe=lambda body: body["auth"]["renewable"])],
}

# Each step must differ from the reference, and its key is text in a row of "Differences from Vault Proxy" in docs/PROXY.md.
DIFFERENCES = {
    "Other paths in `sys`": [Step(403, "GET sys/mounts/@/kv/tune"), Step(403, "GET cubbyhole/a")],
    "A login": [Step(200, "POST auth/userpass/login/app", {"password": "wrong"}),
                Step(403, "POST auth/userpass/login/other", {"password": "right"})],
    "Response wrapping": [Step(400, "GET @/kv-v2/config", headers={"X-Vault-Wrap-TTL": "1m"})],
    "A path without a mount": [Step(403, "GET @/none/a")],
    "`..`": [Step(400, "GET @/kv/../kv-v2/config"), Step(400, "GET @/kv/a%25"), Step(400, "GET @/kv/a?help=1"),
             Step(400, "GET @/kv-v2/config?a=1&a=2")],
    "HEAD": [Step(405, "OPTIONS @/kv/a")],
    "Another `Host`": [Step(403, "GET @/kv-v2/config", headers={"Host": "other"})],
    "Mounts, the token and the server's status": [
        Step(200, f"GET {path}") for path in ("sys/mounts", "sys/mounts/@/kv", "auth/token/lookup-self", "sys/health")],
    "`lookup` of an unknown lease": [Step(400, "PUT sys/leases/lookup", {"lease_id": "database/creds/none/a"})],
    "An OCSP request": [Step(502, "GET @/pki/ocsp/a")],
}


def fields(value):
    if isinstance(value, dict):
        return {name: fields(member) for name, member in value.items()}
    return type(value).__name__


class Proxy:
    def __init__(self, servers, name):
        vault, self.name, self.port = servers.vault, name, free_port()
        for engine in ("kv", "kv-v2", "transit", "pki", "ssh", "totp"):
            vault.write(f"sys/mounts/{name}/{engine}", {"type": engine})
        wait_until("the KV engine", lambda: vault.raw("GET", f"{name}/kv-v2/config")[0] == 200)
        paths = "".join(block(f'path "{top}/*"', capabilities=EVERYTHING) for top in (name, "database"))
        vault.write(f"sys/policies/acl/{name}", {"policy": paths + block('path "sys/*"', capabilities=EVERYTHING)
                                                 + block(f'path "{name}/kv/denied"', capabilities=["deny"])})
        vault.write(f"auth/approle/role/{name}", {"token_policies": name, "token_ttl": "2h", "role_id": name})
        secret_id = vault.write(f"auth/approle/role/{name}/secret-id")["data"]["secret_id"]
        self.agent = Agent(servers.scratch, servers._server.address, servers._server.ca_file, name, secret_id,
                           program="" if name == "ours" else bao_program(), mode="proxy")
        own = block('proxy "app"', block("allow", user="@UID") + paths + block('path "public/*"', capabilities=["read"]),
                    placeholder_logins=["auth/userpass/login/app"])
        self.agent.configure(block('listener "tcp"', address=f"127.0.0.1:{self.port}", tls_disable=True, allowed_hosts=["vault"])
                             + block("api_proxy", use_auto_auth_token="force") + (own if name == "ours" else ""))

    def send(self, line, body=None, headers=None):
        """Follow a redirect to a cleaned path, as clients do."""
        method, path = line.replace("@", self.name).split()
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)
        answer = ask(connection, method, f"/v1/{path}", body, headers)
        return ask(connection, method, answer.headers["location"], body, headers) if answer.status in (301, 307) else answer

    def play(self, steps):
        last = None
        for step in steps:
            answer = self.send(step.line, step.body(last) if callable(step.body) else step.body, step.headers)
            seen = bool(answer.text) and answer.headers.get("content-type")
            if answer.text.startswith("{"):
                last = answer.json() if answer.status == 200 else last
                body = json.loads(re.sub(rf"\b{self.name}\b", "@", answer.text))
                body.pop("mount_type", None)  # The agent's own responses lack it.
                seen = body["errors"] if "errors" in body else (step.observe or fields)(body)
            yield step.line, answer.status, seen


@pytest.fixture(scope="module")
def outcome():
    """outcome(agent, name) plays a scenario once, and returns the line, status and observation of each step."""
    servers, proxies, played = Servers(can_mount=False), {}, {}

    def play(agent, name):
        if name == "database":
            servers.database()
        if agent not in proxies:
            proxy = proxies[agent] = Proxy(servers, agent)
            cleanup.callback(oracle.close_agent, proxy.agent)
            proxy.agent.start()
            wait_until("the proxy to use its token", lambda: proxy.send("GET @/kv-v2/config").status == 200)
        if (agent, name) not in played:
            played[agent, name] = list(proxies[agent].play((SCENARIOS | DIFFERENCES)[name]))
        return played[agent, name]

    with contextlib.ExitStack() as cleanup:
        cleanup.callback(servers.stop)
        servers.start()
        servers.vault.write("sys/mounts/public", {"type": "pki"})
        servers.vault.write("public/root/generate/internal", ROOT_CA)
        servers.vault.write("sys/auth/userpass", {"type": "userpass"})
        for user in ("app", "other"):
            servers.vault.write(f"auth/userpass/users/{user}", {"password": "right"})
        yield play


@pytest.mark.parametrize("agent", ["ours", "reference"])
@pytest.mark.parametrize("name", SCENARIOS | DIFFERENCES)
def test_requests(outcome, name, agent):
    ours = outcome("ours", name)
    if agent == "ours":
        assert not [seen for seen, step in zip(ours, (SCENARIOS | DIFFERENCES)[name], strict=True) if seen[1] != step.status]
    else:
        pairs = zip(ours, outcome(agent, name), strict=True)
        assert not [(mine, theirs) for mine, theirs in pairs if (mine != theirs) != (name in DIFFERENCES)]


def test_each_difference_is_documented():
    section = (TOP / "docs/PROXY.md").read_text(encoding="utf-8").partition("## Differences from Vault Proxy")[2]
    section += (TOP / "docs/develop/COMPATIBILITY.md").read_text(encoding="utf-8").partition("## The proxy")[2]
    assert not [name for name in DIFFERENCES if not any(row.startswith("|") and name in row for row in section.splitlines())]
