"""The reply to a search."""

import json
from dataclasses import dataclass
from typing import Any, Self

from ._codec import decode_word


@dataclass(frozen=True)
class Hit:
    """A key that matches a query."""

    key: str
    #: The fields of a hash, or the text of a JSON document as `$`, and the distances of vectors.
    fields: dict[str, str]

    @property
    def document(self) -> Any:
        """Its JSON document, or else its fields."""
        return json.loads(self.fields["$"]) if "$" in self.fields else self.fields


@dataclass(frozen=True)
class Page:
    """Some hits of a query."""

    #: The number of all keys that match.
    total: int
    hits: list[Hit]

    @classmethod
    def parse(cls, reply: list[Any]) -> Self:
        total, *rest = reply
        hits = []
        for key, contents in zip(rest[::2], rest[1::2], strict=True):
            words = [decode_word(word) for word in contents]
            hits.append(Hit(decode_word(key), dict(zip(words[::2], words[1::2], strict=True))))
        return cls(total, hits)
