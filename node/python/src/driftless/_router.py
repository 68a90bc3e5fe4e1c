"""Chooses the nodes for a request, and decides whether it may be sent again."""

import math
import time
from collections.abc import Iterator, Sequence
from typing import Any

from ._errors import UnavailableError, UnknownOutcomeError
from ._ring import Ring
from ._transport import Address, Request, Transport

REFRESH_EVERY_S = 10.0
# A node that has failed comes last for this long.
AVOID_FOR_S = 30.0
# The pause before each pass over all nodes.
PAUSES_S = (0.0, 0.1, 0.3, 0.9)


class Router:
    """Threads share a router without a lock: a race costs at most a refresh or a detour."""

    def __init__(
        self, transport: Transport, seeds: Sequence[Address], *, discover: bool, retry_for: float
    ) -> None:
        self._transport = transport
        self._seeds = seeds
        self._retry_for = retry_for
        self._ring = Ring()
        self._refresh_at = -math.inf if discover else math.inf
        self._avoid_until: dict[Address, float] = {}

    def send(self, request: Request) -> Any:
        deadline = time.monotonic() + self._retry_for
        if time.monotonic() >= self._refresh_at:
            listing = self._fail_over(Request("/nodes"), deadline)
            self._ring = Ring.parse(listing, self._fail_over(Request("/ring/status"), deadline))
            self._refresh_at = time.monotonic() + REFRESH_EVERY_S
        return self._fail_over(request, deadline)

    def _fail_over(self, request: Request, deadline: float) -> Any:
        failures: dict[Address, str] = {}
        for node in self._attempts(request.key):
            try:
                return self._transport.send(node, request)
            except (UnavailableError, UnknownOutcomeError) as error:
                self._avoid_until[node] = time.monotonic() + AVOID_FOR_S
                if request.writes and isinstance(error, UnknownOutcomeError):
                    raise
                failures[node] = str(error)
            if time.monotonic() >= deadline:
                break
        raise UnavailableError("; ".join(failures.values()))

    def _attempts(self, key: bytes | None) -> Iterator[Address]:
        """The order is steady, so a client reads an eventual key where it has written it."""
        nodes = dict.fromkeys([*self._ring.replicas(key), *self._seeds, *self._ring.nodes])
        for pause in PAUSES_S:
            if pause:
                time.sleep(pause)
            yield from sorted(nodes, key=self._is_avoided)

    def _is_avoided(self, node: Address) -> bool:
        return time.monotonic() < self._avoid_until.get(node, -math.inf)
