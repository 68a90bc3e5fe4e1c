"""The `ft()` commands of redis-py, in RESP2 and RESP3."""

import struct
from typing import Any

import redis
from redis.commands.search.field import NumericField, TagField, TextField, VectorField
from redis.commands.search.index_definition import IndexDefinition, IndexType
from redis.commands.search.query import Query

from common import Ledger, Place, same

FIELDS = [
    TextField("title", weight=2),
    TagField("tags"),
    NumericField("price", sortable=True),
    VectorField("at", "FLAT", {"TYPE": "FLOAT32", "DIM": 2, "DISTANCE_METRIC": "L2"}),
]


def point(x: float, y: float) -> bytes:
    return struct.pack("<2f", x, y)


def hits(result: Any, field: str) -> list[str]:
    """With `protocol=3`, redis-py returns the reply as it is."""
    if isinstance(result, dict):
        return [hit["extra_attributes"][field] for hit in result["results"]]
    return [hit[field] for hit in result.docs]


def total(result: Any) -> int:
    return int(result["total_results"] if isinstance(result, dict) else result.total)


def check_commands(place: Place, **options: Any) -> None:
    client: Any = redis.Redis.from_url(place.url, decode_responses=True, **options)
    index = client.ft(place.name)
    index.create_index(FIELDS, definition=IndexDefinition([f"{place.name}:"]))
    for price, title in enumerate(["red shoes", "red running shoe", "blue hat"]):
        fields = {"title": title, "tags": "new,on sale", "price": price, "at": point(price, 0)}
        client.hset(f"{place.name}:{price}", mapping=fields)
    same(int(index.info()["num_docs"]), 3)

    def prices(query: Query, **parameters: Any) -> list[str]:
        return hits(index.search(query.return_field("price"), parameters or None), "price")

    same(prices(Query("shoe").sort_by("price", asc=False)), ["1", "0"])
    same(prices(Query("shoe").verbatim()), ["1"])
    same(prices(Query("red").with_scores().scorer("BM25STD")), ["0", "1"])
    same(prices(Query("@tags:{on sale} -blue").sort_by("price").paging(1, 5)), ["1"])
    same(prices(Query("@price:[$low +inf]").timeout(500), low=2), ["2"])
    same(total(index.search(Query("*").no_content())), 3)
    knn = Query("*=>[KNN 2 @at $at AS far]").sort_by("far").return_field("far")
    same(hits(index.search(knn, {"at": point(4, 0)}), "far"), ["4", "9"])
    try:
        index.search(Query("red").highlight())
    except redis.ResponseError as error:
        same(str(error), "HIGHLIGHT is not supported")
    else:
        raise AssertionError("HIGHLIGHT was ignored")
    index.dropindex(delete_documents=True)
    same(client.exists(f"{place.name}:0"), 0)


def default_protocol(place: Place) -> None:
    check_commands(place)


def resp2(place: Place) -> None:
    check_commands(place, protocol=2)


def resp3(place: Place) -> None:
    check_commands(place, protocol=3)


def documents_ledger(place: Place) -> Ledger:
    client: Any = redis.Redis.from_url(place.url)
    index = client.ft(place.name)
    if place.name.encode() not in client.execute_command("FT._LIST"):
        definition = IndexDefinition([f"{place.name}:"], index_type=IndexType.JSON)
        index.create_index([NumericField("$.n", as_name="n")], definition=definition)
    everything = Query("@n:[0 +inf]").return_field("n").paging(0, 10_000)
    return Ledger(
        lambda number: client.json().set(f"{place.name}:{number}", "$", {"n": number}),
        lambda: [int(it) for it in hits(index.search(everything), "n")],
    )


CHECKS = [default_protocol, resp2, resp3]
LEDGERS = [documents_ledger]
