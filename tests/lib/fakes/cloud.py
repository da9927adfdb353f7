"""Loopback stand-ins for the metadata services and token servers of Google Cloud and Azure, and for the APIs that Vault asks."""

import base64
import json
import secrets
import ssl
import threading
import time
import urllib.parse
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import padding, rsa

from aws import require_isolation

# Vault has these names built in. A private hosts file maps them to loopback.
HOSTS = ("login.microsoftonline.com", "oauth2.googleapis.com", "accounts.google.com")
API = "https://127.0.0.1"
ACCOUNTS = "/computeMetadata/v1/instance/service-accounts/"
TENANT, RESOURCE = "tenant-1", "https://management.azure.com/"
AZURE_TOKEN, AZURE_INSTANCE = "/metadata/identity/oauth2/token", "/metadata/instance"
ENTRA_TOKEN = f"/{TENANT}/oauth2/v2.0/token"
SUBSCRIPTION = "11111111-2222-4333-8444-555555555555"
MACHINE = {"name": "vm-1", "vmScaleSetName": "", "resourceGroupName": "group-1", "subscriptionId": SUBSCRIPTION}
CREATED = 1700000000

Response = tuple[int, Any]


def email(name: str) -> str:
    return f"{name}@project-1.iam.gserviceaccount.com"


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def decode(text: str) -> bytes:
    return base64.urlsafe_b64decode(text + "==")


def oauth_error(status: int, code: str, description: str) -> Response:
    return status, {"error": code, "error_description": description}


class Signer:
    def __init__(self, key_id: str):
        self.id, self.key = key_id, rsa.generate_private_key(65537, 2048)
        self.pem = self.key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8,
                                          serialization.NoEncryption()).decode()
        name, now = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, key_id)]), datetime.now(UTC)
        builder = x509.CertificateBuilder(name, name, self.key.public_key(), 1, now.replace(tzinfo=None),
                                          now.replace(tzinfo=None) + timedelta(days=1))
        self.certificate = builder.sign(self.key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM).decode()

    def sign(self, claims: dict[str, Any]) -> str:
        text = ".".join(encode(json.dumps(part).encode()) for part in ({"alg": "RS256", "kid": self.id}, claims))
        return f"{text}.{encode(self.key.sign(text.encode(), padding.PKCS1v15(), hashes.SHA256()))}"

    def verify(self, jwt: str) -> dict[str, Any]:
        """Return the claims, or nothing if the signature is wrong or the JWT has expired."""
        text, _, signature = jwt.rpartition(".")
        try:
            self.key.public_key().verify(decode(signature), text.encode(), padding.PKCS1v15(), hashes.SHA256())
        except (InvalidSignature, ValueError):
            return {}
        header, claims = (json.loads(decode(part)) for part in text.split("."))
        return dict(claims) if header["alg"] == "RS256" and claims["exp"] > time.time() else {}

    def key_file(self, name: str, **fields: Any) -> str:
        return json.dumps({"type": "service_account", "project_id": "project-1", "private_key_id": self.id, "private_key": self.pem,
                           "client_email": email(name), "token_uri": API + "/token", **fields}, indent=2)


class FakeCloud:
    """The metadata services have a plain port, and all others port 443. `overrides` maps a path to a response or an event."""

    def __init__(self, tls: ssl.SSLContext):
        require_isolation()
        self.provider, self.customer = Signer("provider"), Signer("customer")
        self.client_secret = "a+b&c=" + secrets.token_urlsafe()
        self.secrets = [self.client_secret, self.customer.pem.splitlines()[5]]
        self.bearers: dict[str, str] = {}
        self.overrides: dict[str, Response | threading.Event] = {}
        self.paths: list[str] = []
        self.servers = [self._serve(0, None), self._serve(443, tls)]
        self.metadata_host = f"127.0.0.1:{self.servers[0].server_port}"

    def _serve(self, port: int, tls: ssl.SSLContext | None) -> ThreadingHTTPServer:
        cloud = self

        class Handler(BaseHTTPRequestHandler):
            def respond(self) -> None:
                url = urllib.parse.urlsplit(self.path)
                path, body = urllib.parse.unquote(url.path), self.rfile.read(int(self.headers["Content-Length"] or 0)).decode()
                is_form = "x-www-form-urlencoded" in (self.headers["Content-Type"] or "")
                fields = json.loads(body) if body and not is_form else dict(urllib.parse.parse_qsl(body or url.query))
                cloud.paths.append(path)
                override = cloud.overrides.get(path)
                if isinstance(override, threading.Event):
                    override.wait()
                    return
                status, content = override or (cloud.api if tls else cloud.metadata)(self.command, path, self.headers, fields)
                data = (content if isinstance(content, str) else json.dumps(content)).encode()
                self.send_response(status)
                self.send_header("Content-Type", "text/plain" if isinstance(content, str) else "application/json")
                self.send_header("Content-Length", str(len(data)))
                self.end_headers()
                self.wfile.write(data)

            def log_message(self, *args: Any) -> None:
                pass

        for method in ("GET", "POST"):
            setattr(Handler, f"do_{method}", Handler.respond)
        server = ThreadingHTTPServer(("127.0.0.1", port), Handler)
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        return server

    def reset(self) -> None:
        for override in self.overrides.values():
            if isinstance(override, threading.Event):
                override.set()
        self.overrides.clear()
        self.paths.clear()

    def close(self) -> None:
        for server in self.servers:
            server.shutdown()
            server.server_close()

    def issue(self, signer: Signer, **claims: Any) -> str:
        now = int(time.time())
        self.secrets.append(signer.sign({"iat": now, "nbf": now - 60, "exp": now + 600, "jti": secrets.token_hex(), **claims}))
        return self.secrets[-1]

    def federated_token(self, subject: str, audience: str = "api://AzureADTokenExchange") -> str:
        return self.issue(self.customer, iss="https://cluster.invalid", sub=subject, aud=audience)

    def _google_token(self, account: str) -> Response:
        self.secrets.append("ya29." + secrets.token_urlsafe())
        self.bearers["Bearer " + self.secrets[-1]] = account
        return 200, {"access_token": self.secrets[-1], "expires_in": 3599, "token_type": "Bearer"}

    def _azure_token(self, identity: str, resource: str) -> Response:
        machine = f"/subscriptions/{SUBSCRIPTION}/resourcegroups/group-1/providers/Microsoft.Compute/virtualMachines/vm-1"
        return 200, {"token_type": "Bearer", "access_token": self.issue(
            self.provider, iss=f"https://sts.windows.net/{TENANT}/", aud=resource, sub=identity, oid=identity, xms_mirid=machine)}

    def metadata(self, method: str, path: str, headers: Any, query: dict[str, str]) -> Response:
        if method != "GET":
            return 405, ""
        return self._google_metadata(path, headers, query) if path.startswith(ACCOUNTS) else self._azure_metadata(path, headers, query)

    def _google_metadata(self, path: str, headers: Any, query: dict[str, str]) -> Response:
        account, _, item = path.removeprefix(ACCOUNTS).partition("/")
        if headers["Metadata-Flavor"] != "Google":
            return 403, "Missing Metadata-Flavor:Google header."
        if account not in ("default", email("machine")):
            return 404, "not found"
        if item == "identity" and "audience" in query:
            instance = {"project_id": "project-1", "project_number": 1, "zone": "zone-1", "instance_id": "1", "instance_name": "vm-1",
                        "instance_creation_timestamp": CREATED}
            full = {"google": {"compute_engine": instance}} if query.get("format") == "full" else {}
            return 200, self.issue(self.provider, iss="https://accounts.google.com", sub=email("machine"), aud=query["audience"],
                                   **full)
        if item == "token":
            return self._google_token(email("machine"))
        return (200, email("machine")) if item == "email" else (400, "bad request")

    def _azure_metadata(self, path: str, headers: Any, query: dict[str, str]) -> Response:
        identity = query.get("client_id") or query.get("object_id") or "system"
        if headers["Metadata"] != "true" or "api-version" not in query:
            return oauth_error(400, "invalid_request", "Required metadata header or api-version not specified")
        if path == AZURE_INSTANCE:
            return 200, {"compute": MACHINE}
        if path != AZURE_TOKEN or query.get("resource", "/.default").endswith("/.default"):
            return oauth_error(400, "invalid_resource", "AADSTS500011: The resource principal was not found")
        if query.get("client_id", "client") != "client" or query.get("object_id", "object") != "object":
            return oauth_error(400, "invalid_request", "Identity not found")
        return self._azure_token(identity, query["resource"])

    def api(self, method: str, path: str, headers: Any, fields: dict[str, str]) -> Response:
        if method == "GET":
            return self._describe(path)
        if path == ENTRA_TOKEN:
            return self._entra(fields)
        if path.endswith(":signJwt"):
            return self._sign_jwt(path, headers["Authorization"], json.loads(fields["payload"]))
        if path not in ("/token", "/o/oauth2/token"):
            return oauth_error(400, "invalid_request", "AADSTS90002: Tenant not found")
        self.secrets.append(fields["assertion"])
        claims = self.customer.verify(fields["assertion"])
        if not claims or fields["grant_type"] != "urn:ietf:params:oauth:grant-type:jwt-bearer":
            return oauth_error(400, "invalid_grant", f"Invalid JWT Signature: {fields['assertion']}")
        if claims["aud"] != f"https://{headers['Host']}{path}" or "cloud-platform" not in claims["scope"]:
            return oauth_error(400, "invalid_grant", "Invalid JWT: Failed audience or scope check.")
        return self._google_token(claims["iss"])

    def _sign_jwt(self, path: str, authorization: str, claims: dict[str, Any]) -> Response:
        """An account may sign for itself, and every account may sign for `shared`."""
        caller = self.bearers.get(authorization)
        account = path.removeprefix("/v1/projects/-/serviceAccounts/").removesuffix(":signJwt")
        if not caller:
            return 401, {"error": {"code": 401, "message": "Request had invalid authentication credentials."}}
        if account not in (caller, email("shared")):
            return 403, {"error": {"code": 403, "message": f"Permission 'iam.serviceAccounts.signJwt' denied for {authorization}"}}
        self.secrets.append(self.customer.sign(claims))
        return 200, {"keyId": self.customer.id, "signedJwt": self.secrets[-1]}

    def _entra(self, form: dict[str, str]) -> Response:
        if form.get("grant_type") != "client_credentials" or not form.get("scope", "").endswith("/.default"):
            return oauth_error(400, "invalid_scope", "AADSTS1002012: The provided value for scope is not valid.")
        if "client_secret" in form:
            if form["client_secret"] != self.client_secret:
                return oauth_error(401, "invalid_client", f"AADSTS7000215: Invalid client secret provided: {form['client_secret']}")
        elif (form.get("client_assertion_type") != "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"
              or self.customer.verify(form["client_assertion"]).get("aud") != "api://AzureADTokenExchange"):
            return oauth_error(401, "invalid_client", f"AADSTS700212: No matching federated identity: {form['client_assertion']}")
        return self._azure_token(form["client_id"], form["scope"].removesuffix("/.default"))

    def _describe(self, path: str) -> Response:
        """Answer the requests with which Vault verifies a login."""
        name = path.rpartition("/")[2]
        modulus = encode(self.provider.key.public_key().public_numbers().n.to_bytes(256, "big"))
        documents = {
            "/.well-known/openid-configuration": {"issuer": f"https://sts.windows.net/{TENANT}/", "jwks_uri": API + "/discovery/keys"},
            "/discovery/keys": {"keys": [{"kty": "RSA", "use": "sig", "kid": self.provider.id, "n": modulus, "e": "AQAB"}]},
            "/certs": {self.provider.id: self.provider.certificate},
            "/x509/": {self.customer.id: self.customer.certificate},
            "/serviceAccounts/": {"email": name, "uniqueId": name, "projectId": "project-1"},
            "/instances/vm-1": {"id": "1", "name": "vm-1", "status": "RUNNING", "zone": "projects/project-1/zones/zone-1",
                                "creationTimestamp": datetime.fromtimestamp(CREATED, UTC).isoformat()},
        }
        return next(((200, document) for part, document in documents.items() if part in path), (404, ""))
