"""LangChain's vector store, semantic cache and chat history, from langchain-redis."""

from typing import Any

from langchain_core.documents import Document
from langchain_core.outputs import Generation
from langchain_redis import RedisChatMessageHistory, RedisSemanticCache, RedisVectorStore
from redisvl.query.filter import Num, Tag

from common import Ledger, Place, WordCounts, same, until

DOCUMENTS = [
    Document("wild horses", metadata={"genre": "sci-fi", "year": 1965}),
    Document("wild garden birds", metadata={"genre": "nature", "year": 1984}),
    Document("quiet winter kitchen", metadata={"genre": "home cooking", "year": 2020}),
]
IDS = ["horses", "birds", "kitchen"]


def new_store(place: Place, **options: Any) -> RedisVectorStore:
    fields = [{"name": "genre", "type": "tag"}, {"name": "year", "type": "numeric"}]
    return RedisVectorStore(
        WordCounts(), index_name=place.name, redis_url=place.url, metadata_schema=fields, **options
    )


def last_words(documents: list[Document]) -> list[str]:
    return [it.page_content.split()[-1] for it in documents]


def check_store(place: Place, **options: Any) -> None:
    store = new_store(place, **options)
    store.add_documents(DOCUMENTS, ids=IDS)
    store.add_documents(DOCUMENTS, ids=IDS)
    same(last_words(store.similarity_search("wild garden")), ["birds", "horses", "kitchen"])
    [(best, distance)] = store.similarity_search_with_score("wild horses", k=1)
    same((best.metadata["genre"], round(distance, 4)), ("sci-fi", 0))
    condition = (Tag("genre") != "nature") & (Num("year") < 2000)
    same(last_words(store.similarity_search("garden", filter=condition)), ["horses"])
    same(last_words(store.similarity_search("wild horses", distance_threshold=0.1)), ["horses"])
    same(last_words(store.similarity_search("winter", k=1, return_all=True)), ["kitchen"])
    varied = store.max_marginal_relevance_search("wild horses", k=2, lambda_mult=0.1)
    same(last_words(varied), ["horses", "kitchen"])
    retriever = store.as_retriever(search_kwargs={"k": 1})
    same(last_words(retriever.invoke("birds")), ["birds"])
    same(last_words(store.get_by_ids(["kitchen"])), ["kitchen"])
    store.delete(["birds"])
    again = RedisVectorStore.from_existing_index(place.name, WordCounts(), redis_url=place.url)
    same(last_words(again.similarity_search("wild garden")), ["horses", "kitchen"])
    store.index.delete(drop=True)


def store_of_hashes(place: Place) -> None:
    check_store(place)


def store_of_documents(place: Place) -> None:
    check_store(place, storage_type="json", indexing_algorithm="HNSW", distance_metric="L2")


async def async_store(place: Place) -> None:
    store = new_store(place)
    await store.aadd_documents(DOCUMENTS, ids=IDS)
    await store.adelete(["birds"])
    same(last_words(await store.asimilarity_search("wild garden")), ["horses", "kitchen"])


def expiring_store(place: Place) -> None:
    store = new_store(place, ttl=1)
    same(len(store.add_documents(DOCUMENTS)), 3)
    until("the documents expire", lambda: not store.similarity_search("wild"))


def semantic_cache(place: Place) -> None:
    cache = RedisSemanticCache(WordCounts(), place.url, name=place.name, prefix=place.name)
    cache.update("capital of France", "model", [Generation(text="Paris")])
    same(cache.lookup("the capital of France", "model"), [Generation(text="Paris")])
    same(cache.lookup("capital of France", "another model"), None)
    cache.clear()
    same(cache.lookup("capital of France", "model"), None)


def chat_history(place: Place) -> None:
    history = RedisChatMessageHistory("a-1", place.url, f"{place.name}:", index_name=place.name)
    history.add_user_message("Where are the horses?")
    history.add_ai_message("In the garden.")
    same([it.type for it in history.messages], ["human", "ai"])
    same([it["content"] for it in history.search_messages("horse")], ["Where are the horses?"])
    history.clear()
    same(len(history), 0)


def store_ledger(place: Place) -> Ledger:
    store = new_store(place)
    return Ledger(
        lambda number: store.add_texts([str(number)], keys=[str(number)]),
        lambda: [int(it.page_content) for it in store.similarity_search("any", k=10_000)],
    )


CHECKS = [
    store_of_hashes,
    store_of_documents,
    async_store,
    expiring_store,
    semantic_cache,
    chat_history,
]
LEDGERS = [store_ledger]
