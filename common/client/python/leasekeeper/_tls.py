"""An SSL context that follows a certificate."""

from __future__ import annotations

import logging
import os
import ssl
import weakref
from typing import TYPE_CHECKING, Any

from ._protocol import Error, Secret

if TYPE_CHECKING:
    from ._client import Subscription

log = logging.getLogger("leasekeeper")


class ServerContext(ssl.SSLContext):
    """Loads each new certificate into itself. Swapping contexts in sni_callback would lose ALPN and client CA settings."""

    def follow(self, subscription: Subscription, secret: Secret) -> ServerContext:
        self.minimum_version = ssl.TLSVersion.TLSv1_2
        self._subscription = subscription
        self._load(secret)
        subscription.stream()
        weakref.finalize(self, subscription.close).atexit = False
        return self

    def _load(self, secret: Secret) -> None:
        self._version = secret.version
        data = secret.data
        if not data.get("certificate") or not data.get("private_key"):
            raise Error(f"secret {secret.name} is not a TLS certificate: it needs the fields certificate and private_key")
        # The ssl module reads keys only from a path. This file exists only in memory.
        with open(os.memfd_create("leasekeeper-tls"), "w", encoding="utf-8") as file:
            try:
                file.write("\n".join([data["private_key"], data["certificate"], *(data.get("ca_chain") or ())]))
                file.flush()
                path = f"/proc/self/fd/{file.fileno()}"
                # A mismatched key would leave this context unusable, so a scratch context tries the pair first.
                for context in (ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), self):
                    context.load_cert_chain(path, password="")
            except (ssl.SSLError, TypeError) as error:
                raise Error(f"secret {secret.name} has an unusable certificate or key: {error}") from None

    def _wrap(self, wrap: Any, *args: Any, **kwargs: Any) -> Any:
        stream = self._subscription.stream()
        # OpenSSL copies the certificate into each new connection, which must not happen in the middle of a load.
        with stream.client._lock:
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
