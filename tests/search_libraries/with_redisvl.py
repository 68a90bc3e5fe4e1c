"""RedisVL's index, aggregations, semantic cache, message history and router."""

from typing import Any

from redis.commands.search import reducers
from redisvl.extensions.cache.llm import SemanticCache
from redisvl.extensions.message_history import SemanticMessageHistory
from redisvl.extensions.router import Route, RoutingConfig, SemanticRouter
from redisvl.extensions.router.schema import DistanceAggregationMethod
from redisvl.index import AsyncSearchIndex, SearchIndex
from redisvl.query import (
    AggregateHybridQuery,
    AggregationQuery,
    CountQuery,
    FilterQuery,
    MultiVectorQuery,
    TextQuery,
    Vector,
    VectorQuery,
    VectorRangeQuery,
)
from redisvl.query.filter import Num, Tag, Text
from redisvl.redis.utils import array_to_buffer, convert_bytes, make_dict
from redisvl.utils.vectorize import CustomVectorizer

from common import DIMENSIONS, Ledger, Place, embed, same, until

BOOKS = [
    {"isbn": "1", "title": "running wild horses", "genre": "sci-fi", "year": 1965},
    {"isbn": "2", "title": "wild garden birds", "genre": "nature", "year": 1984},
    {"isbn": "3", "title": "horses run home", "genre": "nature", "year": 2001},
    {"isbn": "4", "title": "quiet winter kitchen", "genre": "home cooking", "year": 2020},
]
FILTERS = [
    (Tag("genre") == "sci-fi", "1"),
    (Tag("genre") == ["nature", "home cooking"], "234"),
    (Tag("genre") != "nature", "14"),
    (Tag("genre") % "nat*", "23"),
    (Num("year") == 1984, "2"),
    (Num("year") != 1984, "134"),
    (Num("year") > 1984, "34"),
    (Num("year").between(1965, 1984), "12"),
    (Text("title") == "wild horses", "1"),
    (Text("title") != "wild", "34"),
    (Text("title") % "run", "13"),
    (Text("title") % "gard*|kitchen", "24"),
    ((Tag("genre") == "nature") & (Num("year") < 2000) | (Text("title") % "winter"), "24"),
    (Tag("award").is_missing(), "1234"),
]


def schema(place: Place, storage: str, algorithm: str = "flat") -> dict[str, Any]:
    vector = {"dims": DIMENSIONS, "algorithm": algorithm, "distance_metric": "cosine"}
    fields = [
        {"name": "isbn", "type": "tag"},
        {"name": "title", "type": "text"},
        {"name": "genre", "type": "tag"},
        {"name": "award", "type": "tag", "attrs": {"index_missing": True}},
        {"name": "year", "type": "numeric", "attrs": {"sortable": True}},
        {"name": "vector", "type": "vector", "attrs": vector},
    ]
    index = {"name": place.name, "prefix": place.name, "storage_type": storage}
    return {"index": index, "fields": fields}


def books(storage: str) -> list[dict[str, Any]]:
    def vector(title: object) -> object:
        numbers = embed(str(title))
        return numbers if storage == "json" else array_to_buffer(numbers, "float32")

    return [book | {"vector": vector(book["title"])} for book in BOOKS]


def isbns(hits: list[dict[str, Any]]) -> str:
    return "".join(hit["isbn"] for hit in hits)


def nearest(text: str, **options: Any) -> VectorQuery:
    return VectorQuery(embed(text), "vector", ["isbn"], **options)


def check_index(place: Place, storage: str, algorithm: str) -> None:
    index = SearchIndex.from_dict(schema(place, storage, algorithm), redis_url=place.url)
    same(index.exists(), False)
    index.create()
    index.load(books(storage), id_field="isbn")
    index.create(overwrite=True)
    assert place.name in index.listall()
    until("the scan ends", lambda: not int(index.info()["indexing"]))
    same(index.info()["num_docs"], 4)
    found = SearchIndex.from_existing(place.name, redis_url=place.url)
    same(found.schema.to_dict(), index.schema.to_dict())

    for condition, expected in FILTERS:
        same(isbns(index.query(FilterQuery(condition, ["isbn"], sort_by="year"))), expected)
        same(index.query(CountQuery(condition)), len(expected))
        hits = index.query(nearest("wild", filter_expression=condition))
        same(sorted(isbns(hits)), list(expected))
    same(isbns(index.query(nearest("wild garden", num_results=2))), "21")
    close = VectorRangeQuery(embed("wild garden"), "vector", ["isbn"], distance_threshold=0.3)
    same(isbns(index.query(close)), "2")
    words = TextQuery("wild horses", "title", return_fields=["isbn"], stopwords=None)
    same(isbns(index.query(words)), "123")
    newest = FilterQuery(return_fields=["isbn"], sort_by=("year", "DESC"))
    same([isbns(page) for page in index.paginate(newest, page_size=3)], ["432", "1"])
    batch = [nearest(text, num_results=1) for text in ("winter", "birds")]
    same([isbns(hits) for hits in index.batch_query(batch)], ["4", "2"])

    index.drop_documents("1")
    index.expire_keys(index.key("2"), 1)
    until("the book expires", lambda: index.query(CountQuery()) == 2)
    index.drop_by_filter(Num("year") > 2010)
    same(index.clear(), 1)
    index.load(books(storage), id_field="isbn")
    index.delete(drop=True)
    assert not index.exists() and not index.fetch("3")


def index_of_hashes(place: Place) -> None:
    check_index(place, "hash", "flat")


def index_of_documents(place: Place) -> None:
    check_index(place, "json", "hnsw")


async def async_index(place: Place) -> None:
    async with AsyncSearchIndex.from_dict(schema(place, "json"), redis_url=place.url) as index:
        await index.create()
        await index.load(books("json"), id_field="isbn")
        same(isbns(await index.query(nearest("wild garden", num_results=2))), "21")
        oldest = FilterQuery(return_fields=["isbn"], sort_by="year")
        same([isbns(page) async for page in index.paginate(oldest, page_size=3)], ["123", "4"])
        same(await index.clear(), 4)
        await index.delete()
        same(await index.exists(), False)


def hybrid(text: str, like: str, **options: Any) -> AggregateHybridQuery:
    return AggregateHybridQuery(
        text, "title", embed(like), "vector", return_fields=["isbn"], stopwords=None, **options
    )


def rows(index: SearchIndex, query: AggregationQuery) -> list[dict[str, str]]:
    return [make_dict(convert_bytes(row)) for row in index.aggregate(query).rows]


def check_aggregations(place: Place, storage: str) -> None:
    index = SearchIndex.from_dict(schema(place, storage), redis_url=place.url)
    index.create()
    index.load(books(storage), id_field="isbn")

    same(isbns(index.query(hybrid("kitchen", "wild garden", alpha=1)))[:2], "21")
    same(isbns(index.query(hybrid("kitchen", "wild garden", alpha=0.1)))[:3], "421")
    same(isbns(index.query(hybrid("birds", "wild garden", num_results=2))), "21")
    nature = Tag("genre") == "nature"
    same(isbns(index.query(hybrid("horses", "wild horses run", filter_expression=nature))), "32")
    for hit in index.query(hybrid("wild", "wild garden", alpha=0.25)):
        text, vector = float(hit["text_score"]), float(hit["vector_similarity"])
        same(text > 0, hit["isbn"] in "12")
        assert abs(0.75 * text + 0.25 * vector - float(hit["hybrid_score"])) < 1e-6

    both = [
        Vector(vector=embed("wild garden"), field_name="vector", weight=0.2),
        Vector(vector=embed("winter kitchen"), field_name="vector", weight=0.8),
    ]
    same(isbns(index.query(MultiVectorQuery(both, return_fields=["isbn"], num_results=2))), "42")

    facets = AggregationQuery("*").group_by("@genre", reducers.count().alias("books"))
    counts = {it["genre"]: int(it["books"]) for it in rows(index, facets)}
    same(counts, {"sci-fi": 1, "nature": 2, "home cooking": 1})
    index.update_by_filter(nature, {"award": "green"})
    same(index.query(CountQuery(Tag("award") == "green")), 2)
    index.delete(drop=True)


def aggregations_of_hashes(place: Place) -> None:
    check_aggregations(place, "hash")


def aggregations_of_documents(place: Place) -> None:
    check_aggregations(place, "json")


def new_router(place: Place, routes: list[Route]) -> SemanticRouter:
    return SemanticRouter(place.name, routes, CustomVectorizer(embed), redis_url=place.url)


def router(place: Place) -> None:
    routes = [
        Route(name="pets", references=["feed my cat", "walk my dog"], distance_threshold=0.7),
        Route(name="bills", references=["pay my invoice", "refund"], distance_threshold=0.7),
    ]
    topics = new_router(place, routes)
    same(topics("please feed my cat").name, "pets")
    same(topics("refund").name, "bills")
    same(topics("tomorrow's weather").name, None)
    for method in DistanceAggregationMethod:
        topics.update_routing_config(RoutingConfig(max_k=2, aggregation_method=method))
        # The two distances of the pets are within the threshold, but their sum is not.
        expected = {"bills"} if method == DistanceAggregationMethod.sum else {"pets", "bills"}
        same({it.name for it in topics.route_many("pay my cat")}, expected)
    nearest_first = topics.route_many("pay my cat invoice", aggregation_method=DistanceAggregationMethod.min)
    same([it.name for it in nearest_first], ["bills", "pets"])

    topics.add_route_references("pets", ["clean aquarium"])
    same(topics("aquarium").name, "pets")
    same(len(topics.get_route_references("pets")), 3)
    topics.remove_route("bills")
    same(topics("refund").name, None)
    topics.delete()


def new_cache(place: Place) -> SemanticCache:
    return SemanticCache(
        place.name,
        distance_threshold=0.2,
        vectorizer=CustomVectorizer(embed),
        filterable_fields=[{"name": "user", "type": "tag"}],
        redis_url=place.url,
    )


def responses(hits: list[dict[str, Any]]) -> list[str]:
    return [hit["response"] for hit in hits]


def semantic_cache(place: Place) -> None:
    cache = new_cache(place)
    key = cache.store("capital of France", "Paris", metadata={"n": 1}, filters={"user": "a-1"})
    cache.store("height of Everest", "8849 m", filters={"user": "b-2"})
    same(new_cache(place).check("the capital of France")[0]["metadata"], {"n": 1})
    same(cache.check("tomorrow's weather"), [])
    same(cache.check("capital of France", filter_expression=Tag("user") == "b-2"), [])
    cache.update(key, response="Paris!")
    own = cache.check("capital of France", filter_expression=Tag("user") == "a-1")
    same(responses(own), ["Paris!"])
    cache.drop(keys=[key])
    same(cache.check("capital of France"), [])
    cache.store("time now", "noon", ttl=1)
    until("the answer expires", lambda: not cache.check("time now"))
    cache.clear()
    same(cache.check("height of Everest"), [])
    cache.delete()


async def async_semantic_cache(place: Place) -> None:
    cache = new_cache(place)
    key = await cache.astore("capital of France", "Paris")
    same(responses(await cache.acheck("the capital of France")), ["Paris"])
    await cache.adrop(keys=[key])
    same(await cache.acheck("capital of France"), [])
    await cache.adelete()
    await cache.adisconnect()


def message_history(place: Place) -> None:
    vectorizer = CustomVectorizer(embed)
    history = SemanticMessageHistory(place.name, vectorizer=vectorizer, redis_url=place.url)
    history.store("capital of France", "Paris")
    history.store("height of Everest", "8849 m")
    same(history.get_recent(top_k=2, as_text=True), ["height of Everest", "8849 m"])
    same(history.get_relevant("the capital of France", as_text=True), ["capital of France"])
    history.delete()


def index_ledger(place: Place) -> Ledger:
    index = SearchIndex.from_dict(schema(place, "json"), redis_url=place.url)
    index.create()
    return Ledger(
        lambda number: index.load([{"isbn": str(number), "vector": embed("book")}], "isbn"),
        lambda: [int(hit["isbn"]) for hit in index.query(nearest("book", num_results=10_000))],
    )


def cache_ledger(place: Place) -> Ledger:
    cache = new_cache(place)
    return Ledger(
        lambda number: cache.store("question", str(number), filters={"user": str(number)}),
        lambda: [int(it) for it in responses(cache.check("question", num_results=10_000))],
    )


def router_ledger(place: Place) -> Ledger:
    topics = new_router(place, [Route(name="other", references=["unrelated"])])
    index = SearchIndex.from_existing(place.name, redis_url=place.url)
    by_route = AggregationQuery("-@route_name:{other}").group_by("@route_name").limit(0, 10_000)

    def write(number: int) -> None:
        topics.add_route(Route(name=str(number), references=["question", "request"]))

    return Ledger(write, lambda: [int(it["route_name"]) for it in rows(index, by_route)])


CHECKS = [
    index_of_hashes,
    index_of_documents,
    async_index,
    aggregations_of_hashes,
    aggregations_of_documents,
    router,
    semantic_cache,
    async_semantic_cache,
    message_history,
]
LEDGERS = [index_ledger, cache_ledger, router_ledger]
