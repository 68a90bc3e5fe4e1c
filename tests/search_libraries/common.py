"""What the checks of all libraries share."""

import time
import zlib
from collections.abc import Callable
from typing import NamedTuple

from langchain_core.embeddings import Embeddings

DIMENSIONS = 64
PATIENCE = 60


class Place(NamedTuple):
    """Where a check runs."""

    url: str
    # For its indexes and keys. No other check has a name that begins with it.
    name: str


class Ledger(NamedTuple):
    """Numbered items that a library stores, and finds again by a query."""

    write: Callable[[int], object]
    read: Callable[[], list[int]]


def embed(text: str) -> list[float]:
    """Counts words. So texts are close if they have words in common."""
    vector = [0.0] * DIMENSIONS
    for word in text.lower().split():
        vector[zlib.crc32(word.encode()) % DIMENSIONS] += 1
    return vector


class WordCounts(Embeddings):
    def embed_documents(self, texts: list[str]) -> list[list[float]]:
        return [embed(text) for text in texts]

    def embed_query(self, text: str) -> list[float]:
        return embed(text)


def same(actual: object, expected: object) -> None:
    assert actual == expected, f"got {actual!r}, expected {expected!r}"


def until(what: str, has_happened: Callable[[], object]) -> None:
    end = time.monotonic() + PATIENCE
    while not has_happened():
        assert time.monotonic() < end, f"waited in vain until {what}"
        time.sleep(0.1)
