"""The calls of an application."""

import json
import math
import ssl
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, Self
from urllib.parse import urlencode

from ._codec import Word, decode_value, decode_word, encode_value, encode_word, to_bytes
from ._errors import RefusedError
from ._router import Router
from ._search import Page
from ._transport import Address, Request, Transport

KEYS_PER_PAGE = 1_000


class Client:
    """JSON values in keyspace 0. It connects on first use, and threads can share it.

    Args:
        addresses: The HTTP addresses of one or more nodes, as `host:port` or URLs.
        user: A user of the cluster.
        password: The password of that user.
        tls: A context, or `True` to trust the system's authorities. `https://` implies `True`.
        discover: Whether to find and use the other nodes. Turn it off behind a proxy or NAT.
        connect_timeout: Seconds to wait for a connection.
        timeout: Seconds to wait for a reply. A node waits up to 5 s for a leader, so a shorter
            timeout leaves more outcomes unknown.
        retry_for: Seconds after which a call no longer retries.
    """

    def __init__(
        self,
        addresses: str | Iterable[str],
        *,
        user: str = "default",
        password: str | None = None,
        tls: ssl.SSLContext | bool = False,
        discover: bool = True,
        connect_timeout: float = 1.0,
        timeout: float = 6.0,
        retry_for: float = 15.0,
    ) -> None:
        texts = [addresses] if isinstance(addresses, str) else list(addresses)
        if not texts:
            raise ValueError("a client needs at least one address")
        _check_seconds(connect_timeout=connect_timeout, timeout=timeout)
        seeds = [Address.parse(text) for text in texts]
        tls = tls or any(text.lower().startswith("https://") for text in texts)
        context = ssl.create_default_context() if tls is True else tls or None
        is_anonymous = user == "default" and password is None
        login = None if is_anonymous else f"{user}:{password or ''}"
        self._transport = Transport(login, context, connect_timeout, timeout)
        self._router = Router(self._transport, seeds, discover=discover, retry_for=retry_for)

    def put(self, key: str, value: object, *, ttl: float | None = None) -> None:
        """Stores any value that JSON can express. `ttl` is in seconds."""
        expiry = []
        if ttl is not None:
            _check_seconds(ttl=ttl)
            expiry = ["PX", str(math.ceil(ttl * 1_000))]
        self._run("SET", key, encode_value(value), *expiry, writes=True)

    def get(self, key: str, default: object = None) -> Any:
        """Returns the value or the JSON document of a key, or `default` if it does not exist."""
        try:
            reply = self._run("GET", key, writes=False)
        except RefusedError as error:
            if "WRONGTYPE" not in str(error):
                raise
            reply = self._run("JSON.GET", key, writes=False)
        return default if reply is None else decode_value(decode_word(reply))

    def delete(self, key: str) -> bool:
        """Deletes a key, and returns whether it existed."""
        return bool(self._run("DEL", key, writes=True))

    def keys(self, prefix: str = "") -> Iterator[str]:
        """Yields the keys of all stores, in no order. As with `SCAN`, one may come twice."""
        query = {"prefix": to_bytes(prefix), "count": KEYS_PER_PAGE, "cursor": 0}
        while query["cursor"] is not None:
            page = self._router.send(Request(f"/keys?{urlencode(query)}"))
            yield from map(decode_word, page["keys"])
            query["cursor"] = page["cursor"]

    def search(
        self,
        index: str,
        query: str = "*",
        *,
        params: Mapping[str, Word] | None = None,
        sort_by: str | None = None,
        descending: bool = False,
        offset: int = 0,
        limit: int = 10,
    ) -> Page:
        """Runs `FT.SEARCH` in dialect 2. Put the input of users into `params`, as `$name`."""
        words: list[Word] = ["FT.SEARCH", index, query, "LIMIT", offset, limit, "DIALECT", 2]
        if params:
            words += ["PARAMS", 2 * len(params), *(it for pair in params.items() for it in pair)]
        if sort_by is not None:
            words += ["SORTBY", sort_by, "DESC" if descending else "ASC"]
        return Page.parse(self.call(*words, read_only=True))

    def call(self, *words: Word, read_only: bool = False) -> Any:
        """Runs any data command, such as `FT.CREATE`, and returns the answer of `POST /command`.

        `read_only` says that it changes nothing. Then it is also repeated if its reply is lost.
        """
        return self._send(words, None, writes=not read_only)

    def close(self) -> None:
        """Closes the idle connections."""
        self._transport.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _run(self, command: str, key: str, *arguments: str, writes: bool) -> Any:
        # A path could not hold every key: the empty one, a long one, or ".." behind a proxy.
        return self._send((command, key, *arguments), to_bytes(key), writes=writes)

    def _send(self, words: Iterable[Word], key: bytes | None, *, writes: bool) -> Any:
        body = json.dumps([encode_word(word) for word in words], ensure_ascii=False).encode()
        return self._router.send(Request("/command", body, key, writes))["answer"]


def _check_seconds(**durations: float) -> None:
    for name, seconds in durations.items():
        if not 0 < seconds < math.inf:
            raise ValueError(f"{name} must be a positive number of seconds, not {seconds}")
