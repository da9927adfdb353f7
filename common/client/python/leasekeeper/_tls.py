"""An SSL context that follows a certificate."""

from __future__ import annotations

import base64
import ctypes
import logging
import os
import re
import socket
import ssl
import weakref
from typing import TYPE_CHECKING, Any

from ._protocol import Error, Secret

if TYPE_CHECKING:
    from ._client import Subscription

log = logging.getLogger("leasekeeper")

# The object identifiers rsaEncryption and id-ecPublicKey, in DER. Signature algorithms have other identifiers.
_KEY_TYPES = (bytes.fromhex("06092a864886f70d010101"), bytes.fromhex("06072a8648ce3d0201"))


def _key_type(pem: str) -> bytes | None:
    """Return the identifier of the first certificate's key type, or None for any other type, such as Ed25519."""
    try:
        der = base64.b64decode(pem.partition("CERTIFICATE-----")[2].partition("-")[0])
    except ValueError:
        return None
    return next((oid for oid in _KEY_TYPES if oid in der), None)


def _memfd_create(name: str) -> int:
    if hasattr(os, "memfd_create"):
        return os.memfd_create(name)
    # Interpreters that were built against an old glibc, such as conda-forge's, lack the function. The flag is MFD_CLOEXEC.
    if (fd := ctypes.CDLL(None, use_errno=True).memfd_create(name.encode(), 1)) < 0:
        raise OSError(ctypes.get_errno(), f"memfd_create: {os.strerror(ctypes.get_errno())}")
    return fd


class ServerContext(ssl.SSLContext):
    """Loads each new certificate into itself. Swapping contexts in sni_callback would lose ALPN and client CA settings."""

    def follow(self, subscription: Subscription, secret: Secret) -> ServerContext:
        self.minimum_version = ssl.TLSVersion.TLSv1_2
        self._subscription = subscription
        self._key_types: set[bytes | None] = set()
        self._load(secret)
        weakref.finalize(self, subscription.close).atexit = False
        self._check_hooks()
        return self

    def _check_hooks(self) -> None:
        """Raise Error unless the ssl module calls the private methods below. Otherwise the certificate would silently expire."""
        self._wraps = 0
        self.wrap_bio(ssl.MemoryBIO(), ssl.MemoryBIO(), server_side=True)
        ours, theirs = socket.socketpair()
        with ours, theirs:
            self.wrap_socket(ours, server_side=True, do_handshake_on_connect=False).close()
        if self._wraps < 2:
            raise Error("this Python's ssl module does not call SSLContext._wrap_socket and _wrap_bio; upgrade leasekeeper")

    def _load_pem(self, blocks: list[str]) -> None:
        # The ssl module reads keys only from a path. This file exists only in memory.
        with open(_memfd_create("leasekeeper-tls"), "w", encoding="utf-8") as file:
            file.write("\n".join(blocks))
            file.flush()
            # A mismatched key would leave this context unusable, so a scratch context tries the pair first.
            for context in (ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), self):
                context.load_cert_chain(f"/proc/self/fd/{file.fileno()}", password="")

    def _load_with_string_chain(self, name: str, pair: list[str], chain: str) -> None:
        """A certificate in KV often has its chain in one string, with any separator or none. Its clients may not need that chain."""
        try:
            self._load_pem(pair + re.findall(r"-----BEGIN CERTIFICATE-----\r?\n[^-]+\n-----END CERTIFICATE-----", chain))
        except ssl.SSLError as error:
            self._load_pem(pair)
            log.warning("serving the certificate of secret %s without its ca_chain, which OpenSSL refuses: %s", name, error)

    def _load(self, secret: Secret) -> None:
        self._version = secret.version
        data = secret.data
        if not data.get("certificate") or not data.get("private_key"):
            raise Error(f"secret {secret.name} is not a TLS certificate: it needs the fields certificate and private_key")
        pair, chain = [data["private_key"], data["certificate"]], data.get("ca_chain") or []
        try:
            if isinstance(chain, str):
                self._load_with_string_chain(secret.name, pair, chain)
            else:
                self._load_pem([*pair, *chain])
        except (ssl.SSLError, TypeError) as error:
            raise Error(f"secret {secret.name} has an unusable certificate or key: {error}") from None
        # OpenSSL keeps one certificate for each key type, and the ssl module cannot remove one.
        self._key_types.add(_key_type(data["certificate"]))
        if len(self._key_types) > 1:
            log.error("the key type of secret %s has changed, so clients may still get the old certificate, even after it expires; "
                      "restart the program", secret.name)

    def _wrap(self, wrap: Any, *args: Any, **kwargs: Any) -> Any:
        stream = self._subscription.stream()
        # OpenSSL copies the certificate into each new connection, which must not happen in the middle of a load.
        with stream.client._lock:
            self._wraps += 1
            if (secret := stream.current) and secret.version != self._version:
                try:
                    self._load(secret)
                except Error as error:
                    log.error("keeping the previous certificate: %s", error)
            return wrap(*args, **kwargs)

    # The public wrap_socket() also runs the handshake, which would hold the lock while it waits for the peer.
    def _wrap_socket(self, *args: Any, **kwargs: Any) -> Any:
        return self._wrap(super()._wrap_socket, *args, **kwargs)  # type: ignore[misc]

    def _wrap_bio(self, *args: Any, **kwargs: Any) -> Any:
        return self._wrap(super()._wrap_bio, *args, **kwargs)  # type: ignore[misc]
