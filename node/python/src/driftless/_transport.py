"""One attempt at one node.

This uses urllib3's connections without its pools. A pool connects and sends in one call, and its
errors do not always tell which step has failed. A connection also never retries or redirects.
"""

import os
import time
from collections import deque
from dataclasses import dataclass
from http import HTTPStatus
from http.client import HTTPException
from ssl import SSLContext
from typing import Any, NamedTuple, Self

from urllib3 import BaseHTTPResponse
from urllib3.connection import HTTPConnection, HTTPSConnection
from urllib3.exceptions import HTTPError
from urllib3.util import make_headers, parse_url

from ._errors import RefusedError, UnavailableError, UnknownOutcomeError

# A node closes a connection after 15 idle seconds. A write must not cross that on the wire.
LONGEST_IDLE_S = 10.0
NETWORK_ERRORS = (OSError, HTTPException, HTTPError)
HEAD_TOO_LONG = (HTTPStatus.REQUEST_URI_TOO_LONG, HTTPStatus.REQUEST_HEADER_FIELDS_TOO_LARGE)


class Address(NamedTuple):
    host: str
    port: int

    @classmethod
    def parse(cls, text: str) -> Self:
        if "@" in text:
            raise ValueError("an address takes no login: pass user= and password=")
        url = parse_url(text if "://" in text else f"//{text}")
        port = url.port or {"http": 80, "https": 443}.get(url.scheme or "")
        is_http = url.scheme in (None, "http", "https")
        if not (is_http and url.host and port and url.request_uri == "/"):
            raise ValueError(f"{text!r} is not an address: use host:port or https://host:port")
        return cls(url.host.strip("[]"), port)

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


@dataclass(frozen=True)
class Request:
    path: str
    body: bytes | None = None
    key: bytes | None = None
    writes: bool = False


@dataclass(frozen=True)
class _Idle:
    connection: HTTPConnection
    since: float
    process: int

    def is_usable(self) -> bool:
        # After a fork, two processes would read each other's replies.
        is_ours = self.process == os.getpid()
        is_recent = time.monotonic() - self.since < LONGEST_IDLE_S
        return is_ours and is_recent and self.connection.is_connected


class Transport:
    """Sends requests, and keeps their connections open for later ones."""

    def __init__(
        self, login: str | None, tls: SSLContext | None, connect_timeout: float, timeout: float
    ) -> None:
        self._headers = {"content-type": "application/json"}
        if login is not None:
            # urllib3 encodes a login in Latin-1, and nodes expect UTF-8.
            self._headers |= make_headers(basic_auth=login.encode().decode("latin-1"))
        self._tls = tls
        self._connect_timeout = connect_timeout
        self._timeout = timeout
        self._idle: dict[Address, deque[_Idle]] = {}

    def send(self, node: Address, request: Request) -> Any:
        """Sends a request at most once, and returns the JSON of its reply."""
        connection = self._reuse(node) or self._connect(node)
        method = "GET" if request.body is None else "POST"
        try:
            connection.request(method, request.path, request.body, self._headers)
            response = connection.getresponse()
        except NETWORK_ERRORS as error:
            connection.close()
            raise UnknownOutcomeError(f"no reply from {node}: {error!r}") from error
        idle = _Idle(connection, time.monotonic(), os.getpid())
        self._idle.setdefault(node, deque()).append(idle)
        return _result(node, response)

    def close(self) -> None:
        for node in list(self._idle):
            while connection := self._reuse(node):
                connection.close()

    def _reuse(self, node: Address) -> HTTPConnection | None:
        while True:
            try:
                idle = self._idle[node].popleft()
            except LookupError:
                return None
            if idle.is_usable():
                return idle.connection
            idle.connection.close()

    def _connect(self, node: Address) -> HTTPConnection:
        connection = (
            HTTPSConnection(*node, timeout=self._connect_timeout, ssl_context=self._tls)
            if self._tls
            else HTTPConnection(*node, timeout=self._connect_timeout)
        )
        try:
            connection.connect()
        except NETWORK_ERRORS as error:
            connection.close()
            cause = error.__cause__ or error
            raise UnavailableError(f"cannot connect to {node}: {cause}") from error
        connection.timeout = self._timeout
        return connection


def _result(node: Address, response: BaseHTTPResponse) -> Any:
    try:
        if response.status == HTTPStatus.OK:
            return response.json()
        detail = response.json()["detail"]
    except (ValueError, LookupError, TypeError):
        detail = repr(response.data[:200])
    message = f"{node} replied {response.status}: {detail}"
    if response.status in HEAD_TOO_LONG:
        raise RefusedError(f"the request is too long for {node}")
    # No other status is proof: a proxy also sends 503 after it has passed a request on.
    if response.headers.get("driftless-outcome") != "not-done":
        raise UnknownOutcomeError(message)
    if response.status == HTTPStatus.SERVICE_UNAVAILABLE:
        raise UnavailableError(message)
    raise RefusedError(message)
