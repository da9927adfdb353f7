"""The API of a local Vault server on connections that stay open, because a TLS handshake costs more than most requests."""

import contextlib
import copy
import http.client
import re
import select
from collections.abc import Iterator
from typing import Any, Self

import provision


class AdminApi(provision.Vault):
    """Copies share the connections. Calls from several threads at once get a connection each."""

    def __init__(self, address: str, ca_file: str) -> None:
        super().__init__(address, ca_file)
        self._idle: list[http.client.HTTPConnection] = []

    def with_token(self, token: str) -> Self:
        other = copy.copy(self)
        other.token = token
        return other

    @contextlib.contextmanager
    def one_connection(self) -> Iterator[Self]:
        yield self

    def write(self, path: str, body: Any = None, headers: dict[str, str] | None = None) -> Any:
        response = super().write(path, body, headers)
        if re.fullmatch(r".*auth/.+/role/[^/]+/secret-id", path) and self._has_lost_accessor(path, response):
            return self.write(path, body, headers)
        return response

    def _has_lost_accessor(self, path: str, response: Any) -> bool:
        """Vault tidies each AppRole mount once a minute, which can invalidate a secret ID that is being created."""
        wrapping = response.get("wrap_info")
        accessor = wrapping.get("wrapped_accessor") if wrapping else response["data"]["secret_id_accessor"]
        _, text = self.raw("POST", f"{path}-accessor/lookup", {"secret_id_accessor": accessor})
        return "failed to find accessor entry" in text

    def _take(self) -> http.client.HTTPConnection:
        try:
            connection = self._idle.pop()
        except IndexError:
            return self._connect()
        if connection.sock:
            poller = select.poll()
            poller.register(connection.sock, select.POLLIN)
            if poller.poll(0):  # the server has closed it, and the next request reconnects
                connection.close()
        return connection

    def raw(self, method: str, *args: Any, **kwargs: Any) -> tuple[int, str]:
        call: Any = copy.copy(self)
        call._kept = self._take()
        is_reused = call._kept.sock is not None
        try:
            response = provision.Vault.raw(call, method, *args, **kwargs)
        except BaseException as error:
            call._kept.close()
            # The kernel resets a connection that is closed with unread data, so the server cannot have acted on that request.
            was_unread = type(error) in (ConnectionResetError, BrokenPipeError)
            if is_reused and (was_unread or (method == "GET" and isinstance(error, ConnectionError))):
                return self.raw(method, *args, **kwargs)  # A server may close a kept connection at any time.
            raise
        self._idle.append(call._kept)
        return response
