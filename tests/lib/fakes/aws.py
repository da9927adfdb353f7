"""Loopback stand-ins for STS, the container credentials endpoint and IMDSv2, and a network namespace to run them in.

STS recomputes each signature with botocore, AWS's own library.
"""

import contextlib
import ctypes
import fcntl
import hmac
import json
import os
import re
import secrets
import socket
import ssl
import struct
import threading
import time
import urllib.parse
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

CLONE_NEWNET, SIOCSIFFLAGS, IFF_UP = 0x40000000, 0x8914, 1
ACCOUNT = "123456789012"
XMLNS = 'xmlns="https://sts.amazonaws.com/doc/2011-06-15/"'
ROLES = "/latest/meta-data/iam/security-credentials/"
INSTANCE_ROLE = "web+app@prod"
AUTHORIZATION = re.compile(r"AWS4-HMAC-SHA256 Credential=([^/]+)/(\d{8})/([^/]+)/sts/aws4_request, "
                           r"SignedHeaders=([a-z0-9;-]+), Signature=([0-9a-f]{64})")

Response = tuple[int, str]


def require_isolation() -> None:
    """Raise unless the calling thread's network namespace has no way out."""
    with open("/proc/thread-self/net/route", encoding="ascii") as f:
        routes = f.readlines()[1:]
    if routes or os.readlink("/proc/thread-self/ns/net") == os.readlink(f"/proc/{os.getppid()}/ns/net"):
        raise RuntimeError("tests of the aws method must run in a network namespace of their own")


@contextlib.contextmanager
def private_network() -> Iterator[None]:
    """Move this thread, and what it starts, into a new network namespace that has only loopback."""
    libc = ctypes.CDLL(None, use_errno=True)
    with open("/proc/thread-self/ns/net", "rb") as original:
        if libc.unshare(CLONE_NEWNET) != 0:
            raise OSError(ctypes.get_errno(), "cannot create a network namespace")
        try:
            with socket.socket() as s:
                fcntl.ioctl(s, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", IFF_UP))
            require_isolation()
            yield
        finally:
            if libc.setns(original.fileno(), CLONE_NEWNET) != 0:
                raise OSError(ctypes.get_errno(), "cannot return to the original network namespace")


@dataclass
class Keys:
    principal: str
    id: str
    secret: str
    token: str


@dataclass
class Caller:
    """A request whose signature was right."""

    principal: str
    host: str
    region: str
    signed_headers: list[str]


def sts_error(status: int, code: str, message: str) -> Response:
    return status, (f"<ErrorResponse {XMLNS}>\n  <Error>\n    <Type>Sender</Type>\n    <Code>{code}</Code>\n"
                    f"    <Message>{message}</Message>\n  </Error>\n</ErrorResponse>\n")


class FakeAws:
    """Serves all three on one port. `overrides` maps a path to a response, or to an event that holds the response back."""

    def __init__(self, tls: ssl.SSLContext | None = None) -> None:
        require_isolation()
        self.keys: dict[str, Keys] = {}
        self.callers: list[Caller] = []
        self.paths: list[str] = []
        self.overrides: dict[str, Response | threading.Event] = {}
        self.may_assume: set[str] = set()
        self.region = "us-east-1"
        self.web_token = "eyJ" + secrets.token_urlsafe(600) + "+/="
        self.container_token = "Bearer " + secrets.token_urlsafe(30)
        self.instance_token = secrets.token_urlsafe(30)
        self.server = ThreadingHTTPServer(("127.0.0.1", 0), self._handler())
        if tls:
            self.server.socket = tls.wrap_socket(self.server.socket, server_side=True)
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.server.server_port}"
        threading.Thread(target=self.server.serve_forever, args=(0.02,), daemon=True).start()

    def close(self) -> None:
        for override in self.overrides.values():
            if isinstance(override, threading.Event):
                override.set()
        self.server.shutdown()
        self.server.server_close()

    def issue(self, principal: str, temporary: bool = True) -> Keys:
        token = secrets.token_urlsafe(700) + "/+==" if temporary else ""
        keys = Keys(principal, "TEST" + secrets.token_hex(8).upper(), secrets.token_urlsafe(28) + "/+", token)
        self.keys[keys.id] = keys
        return keys

    def all_secrets(self) -> list[str]:
        issued = [text for keys in self.keys.values() for text in (keys.secret, keys.token) if text]
        return [*issued, self.web_token, self.container_token, self.instance_token]

    def _handler(self) -> type[BaseHTTPRequestHandler]:
        aws = self

        class Handler(BaseHTTPRequestHandler):
            def serve(self) -> None:
                body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
                status, text = aws.respond(self.command, self.path, {k.lower(): v for k, v in self.headers.items()}, body)
                with contextlib.suppress(ConnectionError):
                    self.send_response(status)
                    self.send_header("Content-Type", "text/xml" if text.startswith("<") else "text/plain")
                    self.send_header("Content-Length", str(len(text.encode())))
                    self.end_headers()
                    self.wfile.write(text.encode())

            do_GET = do_PUT = do_POST = do_CONNECT = serve

            def log_message(self, *args: Any) -> None:
                pass

        return Handler

    def respond(self, method: str, path: str, headers: Mapping[str, str], body: str) -> Response:
        self.paths.append(path)
        override = self.overrides.get(path)
        if isinstance(override, threading.Event):
            override.wait(60)
        elif override:
            return override
        if (method, path) == ("POST", "/"):
            return self._identify(headers, body)
        if (method, path) == ("POST", "/sts"):
            return self._assume_role(headers, body)
        if (method, path) == ("GET", "/task?id=1"):
            return self._document("container") if headers.get("authorization") == self.container_token else (401, "")
        return self._instance(method, path, headers) if path.startswith("/latest/") else (404, "")

    def _instance(self, method: str, path: str, headers: Mapping[str, str]) -> Response:
        if (method, path) == ("PUT", "/latest/api/token"):
            is_valid = 0 < int(headers.get("x-aws-ec2-metadata-token-ttl-seconds", 0)) <= 21600
            return (200, self.instance_token) if is_valid else (400, "")
        if method != "GET" or headers.get("x-aws-ec2-metadata-token") != self.instance_token:
            return 401, ""
        if path == ROLES:
            return 200, INSTANCE_ROLE
        return self._document("instance", Code="Success") if path == ROLES + INSTANCE_ROLE else (404, "")

    def _document(self, principal: str, **more: str) -> Response:
        keys = self.issue(principal)
        return 200, json.dumps({**more, "AccessKeyId": keys.id, "SecretAccessKey": keys.secret, "Token": keys.token,
                                "Expiration": time.strftime("%FT%TZ", time.gmtime(time.time() + 3600))}, indent=2)

    def _assume_role(self, headers: Mapping[str, str], body: str) -> Response:
        form = dict(urllib.parse.parse_qsl(body))
        action = form.get("Action")
        if action not in ("AssumeRole", "AssumeRoleWithWebIdentity") or form.get("Version") != "2011-06-15":
            return sts_error(400, "InvalidAction", "Unknown operation")
        if not re.fullmatch(r"[\w+=,.@-]{2,64}", form.get("RoleSessionName", "")):
            return sts_error(400, "ValidationError", "Bad roleSessionName")
        if action == "AssumeRole":
            caller = self._verify("/sts", headers, body)
            if not isinstance(caller, Caller):
                return caller
            if caller.principal not in self.may_assume:
                return sts_error(403, "AccessDenied", f"{caller.principal} is not authorized to perform: sts:AssumeRole")
        elif form.get("WebIdentityToken") != self.web_token:
            return sts_error(400, "InvalidIdentityToken", f"Cannot verify {form.get('WebIdentityToken')}")
        keys = self.issue(form["RoleArn"].removeprefix(f"arn:aws:iam::{ACCOUNT}:role/"))
        return 200, (f"<{action}Response {XMLNS}><{action}Result><Credentials>\n"
                     f"<SessionToken>{keys.token}</SessionToken>\n<SecretAccessKey>{keys.secret}</SecretAccessKey>\n"
                     f"<AccessKeyId>{keys.id}</AccessKeyId>\n"
                     f"</Credentials></{action}Result></{action}Response>")

    def _verify(self, path: str, headers: Mapping[str, str], body: str) -> Caller | Response:
        match = AUTHORIZATION.fullmatch(headers.get("authorization", ""))
        if not match:
            return sts_error(400, "IncompleteSignature", "Malformed request")
        key_id, day, region, names, signature = match.groups()
        keys, signed, date = self.keys.get(key_id), names.split(";"), headers["x-amz-date"]
        if not keys or headers.get("x-amz-security-token", "") != keys.token:
            return sts_error(403, "InvalidClientTokenId", "The security token included in the request is invalid.")
        age = datetime.now(UTC) - datetime.strptime(date, "%Y%m%dT%H%M%S%z")
        if region != self.region or day != date[:8] or abs(age.total_seconds()) > 900 or "host" not in signed:
            return sts_error(403, "SignatureDoesNotMatch", "Credential should be scoped to a valid region and date.")
        request = AWSRequest("POST", f"https://{headers['host']}{path}", {name: headers[name] for name in signed}, body.encode())
        request.context["timestamp"] = date
        signer = SigV4Auth(Credentials(keys.id, keys.secret), "sts", region)
        expected = signer.signature(signer.string_to_sign(request, signer.canonical_request(request)), request)
        if not hmac.compare_digest(expected, signature):
            return sts_error(403, "SignatureDoesNotMatch", f"Expected x-amz-security-token:{keys.token}")
        return Caller(keys.principal, headers["host"], region, signed)

    def _identify(self, headers: Mapping[str, str], body: str) -> Response:
        if dict(urllib.parse.parse_qsl(body)) != {"Action": "GetCallerIdentity", "Version": "2011-06-15"}:
            return sts_error(400, "InvalidAction", "Unknown operation")
        caller = self._verify("/", headers, body)
        if not isinstance(caller, Caller):
            return caller
        self.callers.append(caller)
        return 200, (f"<GetCallerIdentityResponse {XMLNS}><GetCallerIdentityResult>"
                     f"<Arn>arn:aws:sts::{ACCOUNT}:assumed-role/{caller.principal}/session</Arn><UserId>AROATEST:session</UserId>"
                     f"<Account>{ACCOUNT}</Account></GetCallerIdentityResult></GetCallerIdentityResponse>")
