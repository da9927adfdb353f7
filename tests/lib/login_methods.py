"""The ways to log in, each set up on the real server: its mount, its role, good and bad credentials."""

import base64
import http.server
import json
import os
import pathlib
import subprocess
import threading
import time

from lease_support import put_file
from servers import is_vault, openssl


class Method:
    """One way to log in, mounted for this stand alone. Its credential stands in the file `credential`."""

    kind = ""
    engine = ""  # what is mounted, where that has another name
    refusal = ""  # what the log says of a wrong credential
    keep = ""  # the line that leaves the file where it is

    def __init__(self, stand):
        self.stand = stand
        self.mount = f"{stand.names.prefix}{self.kind}"
        self.token = {"token_policies": [stand.names.policy], "token_no_default_policy": True, "token_ttl": "16s",
                      "token_max_ttl": "24s"}
        stand.vault.write(f"sys/auth/{self.mount}", {"type": self.engine or self.kind})
        self.set_up(stand.vault)

    def set_up(self, vault):
        """Configures the mount."""

    def lines(self, path):
        """Return: the method's own keys."""

    def good(self):
        """Return: a credential that Vault takes; each call may give another."""

    def bad(self):
        """Return: one that it refuses."""

    def needle(self, credential):
        """Return: the part of it that nobody may find afterwards."""
        return credential

    def put(self, agent, credential):
        put_file(agent, "credential", credential)

    def block(self, agent, more=""):
        path = os.path.join(agent.conf, "credential")
        return (f'method "{self.kind}" {{\n  mount_path = "auth/{self.mount}"\n  config {{\n    {self.lines(path)}\n'
                f"    {more}\n  }}\n}}")


def base64url(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


class Jwt(Method):
    """Signed by a key of the test."""

    kind = "jwt"
    refusal = "the login request failed: error validating token"
    keep = "remove_jwt_after_reading = false"

    def set_up(self, vault):
        self.keys = {}
        for name in ("ours", "other"):
            self.keys[name] = os.path.join(self.stand.scratch.root, f"{self.mount}-{name}.key")
            openssl("genrsa", "-out", self.keys[name], "2048")
        public = subprocess.run(["openssl", "rsa", "-in", self.keys["ours"], "-pubout"], capture_output=True, text=True, check=True)
        vault.write(f"auth/{self.mount}/config", {"jwt_validation_pubkeys": [public.stdout]})
        vault.write(f"auth/{self.mount}/role/notes", {"role_type": "jwt", "user_claim": "sub", "bound_audiences": ["vault"],
                                                      **self.token})

    def lines(self, path):
        return f'path = "{path}"\n    role = "notes"'

    def claims(self):
        now = int(time.time())
        return {"sub": "notes", "aud": "vault", "iat": now, "nbf": now - 5, "exp": now + 600, "jti": os.urandom(8).hex()}

    def sign(self, key):
        text = ".".join(base64url(json.dumps(part).encode()) for part in ({"alg": "RS256", "typ": "JWT"}, self.claims()))
        run = subprocess.run(["openssl", "dgst", "-sha256", "-sign", self.keys[key]], input=text.encode(), capture_output=True,
                             check=True)
        return f"{text}.{base64url(run.stdout)}"

    def good(self):
        return self.sign("ours")

    def bad(self):
        return self.sign("other")

    def needle(self, credential):
        return credential.rpartition(".")[2]


class Reviews(http.server.BaseHTTPRequestHandler):
    """The one call of a Kubernetes API server that Vault makes: whose token is this, and is it good?"""

    def do_POST(self):
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        good = review["spec"]["token"] in self.server.good
        user = {"username": "system:serviceaccount:notes:notes", "uid": "u-1", "groups": ["system:serviceaccounts"]}
        body = json.dumps({**review, "status": {"authenticated": good, "user": user, "audiences": ["vault"]}}).encode()
        self.send_response(201)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *args):
        """Says nothing."""


class Kubernetes(Jwt):
    """Service account tokens, with a stand-in for TokenReview."""

    kind = "kubernetes"
    refusal = "the login request failed: "
    keep = ""

    def set_up(self, vault):
        self.keys = {"ours": os.path.join(self.stand.scratch.root, f"{self.mount}.key")}
        openssl("genrsa", "-out", self.keys["ours"], "2048")
        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Reviews)
        self.server.good = set()
        threading.Thread(target=self.server.serve_forever, daemon=True).start()
        vault.write(f"auth/{self.mount}/config", {"kubernetes_host": f"http://127.0.0.1:{self.server.server_port}",
                                                  "kubernetes_ca_cert": self.stand.pair.root_ca,
                                                  "disable_local_ca_jwt": True})
        vault.write(f"auth/{self.mount}/role/notes", {"bound_service_account_names": "notes",
                                                      "bound_service_account_namespaces": "notes", **self.token})

    def lines(self, path):
        return f'role = "notes"\n    token_path = "{path}"'

    def claims(self):
        return {**super().claims(), "sub": "system:serviceaccount:notes:notes", "aud": ["vault"],
                "kubernetes.io": {"namespace": "notes", "serviceaccount": {"name": "notes", "uid": "u-1"}}}

    def good(self):
        token = self.sign("ours")
        self.server.good.add(token)
        return token

    def bad(self):
        return self.sign("ours")


class UserPass(Method):
    """A user of Vault's own."""

    kind = "userpass"
    refusal = "the login request failed: invalid username or password"
    keep = "remove_password_after_reading = false"

    def set_up(self, vault):
        self.password = os.urandom(16).hex()
        vault.write(f"auth/{self.mount}/users/notes", {"password": self.password, **self.token})

    def lines(self, path):
        return f'username = "notes"\n    password_file_path = "{path}"'

    def good(self):
        return self.password

    def bad(self):
        return "not the password"


class Ldap(UserPass):
    """The same call; OpenBao has no such engine any more, so that userpass stands in its place."""

    kind = "ldap"
    engine = "userpass"


class Cert(Method):
    """A client certificate of the PKI engine. Its key follows it in the credential, and has a file of its own."""

    kind = "cert"
    refusal = "the login request failed: " + ("failed to match all constraints" if is_vault() else
                                       "invalid certificate or no client certificate supplied")

    def set_up(self, vault):
        vault.write(f"auth/{self.mount}/certs/notes", {"certificate": self.stand.pair.root_ca, **self.token})

    def lines(self, path):
        return f'client_cert = "{path}"\n    client_key = "{path}-key"'

    def good(self, ttl="1h"):
        data = self.stand.vault.write(self.stand.names.issue_path, {"common_name": "notes.localhost", "ttl": ttl})["data"]
        return "\n".join([data["certificate"], *data["ca_chain"], data["private_key"]]) + "\n"

    def bad(self):
        key, pem = (os.path.join(self.stand.scratch.root, f"{self.mount}.{end}") for end in ("key", "pem"))
        openssl("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "2", "-subj",
                "/CN=notes.localhost", "-keyout", key, "-out", pem)
        return "".join(pathlib.Path(file).read_text(encoding="ascii") for file in (pem, key))

    def put(self, agent, credential, folder=""):
        at = credential.rindex("-----BEGIN")
        put_file(agent, f"{folder}credential", credential[:at])
        put_file(agent, f"{folder}credential-key", credential[at:])
