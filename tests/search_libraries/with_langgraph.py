"""LangGraph's checkpointers and store, from langgraph-checkpoint-redis."""

import asyncio
import operator
import os
import subprocess
import sys
from collections.abc import Iterable
from typing import Annotated, Any, TypedDict

from langchain_core.runnables import RunnableConfig
from langgraph.checkpoint.redis import (
    AsyncRedisSaver,
    AsyncShallowRedisSaver,
    RedisSaver,
    ShallowRedisSaver,
)
from langgraph.graph import START, StateGraph
from langgraph.store.base import GetOp, IndexConfig, Item, PutOp
from langgraph.store.redis import AsyncRedisStore, RedisStore
from langgraph.types import Command, interrupt
from redis import Redis

from common import DIMENSIONS, Ledger, Place, WordCounts, same, until

# Each has an item with the same key. None may get that of another.
NAMESPACES = [
    ("users",),
    ("alice",),
    ("users", "alice"),
    ("alice", "users"),
    ("users", "alice", "notes"),
    ("users", "bob"),
    ("users", "bob", "notes"),
    ("teams", "users", "alice"),
    ("teams",),
    ("a", "teams"),
    ("teams", "a"),
    ("teams", "the"),
    ("users", "will", "notes"),
    ("users", "notes"),
    ("teams", "3f2b8c1e-77aa-4c0d-9e1f-0123456789ab"),
    ("teams", "carol@example", "to do"),
    ("teams", "köln", "7"),
]
NOTES = {"food": "likes hot pizza", "pet": "has two cats", "home": "lives near water"}


class State(TypedDict):
    steps: Annotated[list[str], operator.add]


def graph(saver: Any) -> Any:
    """Drafts, waits for an answer, and sends."""
    builder = StateGraph(State)
    builder.add_node("draft", lambda state: {"steps": ["draft"]})
    builder.add_node("review", lambda state: {"steps": [interrupt("send it?")]})
    builder.add_node("send", lambda state: {"steps": ["send"]})
    builder.add_edge(START, "draft").add_edge("draft", "review").add_edge("review", "send")
    return builder.compile(checkpointer=saver)


def thread(name: str) -> RunnableConfig:
    return {"configurable": {"thread_id": name}}


def saver_options(place: Place) -> dict[str, Any]:
    return {"checkpoint_prefix": f"{place.name}c", "checkpoint_write_prefix": f"{place.name}w"}


def store_options(place: Place) -> dict[str, Any]:
    index: IndexConfig = {"dims": DIMENSIONS, "embed": WordCounts(), "fields": ["text"]}
    return {"index": index, "store_prefix": f"{place.name}s", "vector_prefix": f"{place.name}v"}


def namespaces(items: Iterable[Item]) -> list[tuple[str, ...]]:
    return sorted(item.namespace for item in items)


def below(prefix: tuple[str, ...]) -> list[tuple[str, ...]]:
    return sorted(it for it in NAMESPACES if it[: len(prefix)] == prefix)


def value(item: Item | None) -> object:
    return item and item.value


def checkpointer(place: Place) -> None:
    with RedisSaver.from_conn_string(place.url, **saver_options(place)) as saver:
        saver.setup()
        saver.setup()
        app, first, second = graph(saver), thread("user-1:a@b.c"), thread("user-1")
        for config in first, second:
            same(app.invoke({"steps": []}, config)["__interrupt__"][0].value, "send it?")
        same(app.get_state(first).next, ("review",))
        same(app.invoke(Command(resume="yes"), first), {"steps": ["draft", "yes", "send"]})

        history = list(app.get_state_history(first))
        same([it.metadata["step"] for it in history], [3, 2, 1, 0, -1])
        same([it.metadata["step"] for it in app.get_state_history(first, limit=2)], [3, 2])
        inputs = app.get_state_history(first, filter={"source": "input"})
        same([it.metadata["step"] for it in inputs], [-1])
        fork = app.update_state(history[1].config, {"steps": ["edit"]})
        same(app.invoke(None, fork), {"steps": ["draft", "yes", "edit", "send"]})

        saver.prune(["user-1:a@b.c"], keep_last=1)
        same(len(list(app.get_state_history(first))), 1)
        saver.delete_thread("user-1:a@b.c")
        same(list(saver.list(first)), [])
        same(app.invoke(Command(resume="no"), second), {"steps": ["draft", "no", "send"]})


def subgraph(place: Place) -> None:
    with RedisSaver.from_conn_string(place.url, **saver_options(place)) as saver:
        saver.setup()
        builder = StateGraph(State).add_node("inner", graph(None)).add_edge(START, "inner")
        app, config = builder.compile(checkpointer=saver), thread("one")
        app.invoke({"steps": []}, config)
        same(app.get_state(config, subgraphs=True).next, ("inner",))
        same(app.invoke(Command(resume="yes"), config), {"steps": ["draft", "yes", "send"]})


async def async_checkpointer(place: Place) -> None:
    async with AsyncRedisSaver.from_conn_string(place.url, **saver_options(place)) as saver:
        app, config = graph(saver), thread("one")
        await app.ainvoke({"steps": []}, config)
        same(await app.ainvoke(Command(resume="yes"), config), {"steps": ["draft", "yes", "send"]})
        same([it.metadata["step"] async for it in app.aget_state_history(config)], [3, 2, 1, 0, -1])
        await saver.adelete_thread("one")
        same(await saver.aget_tuple(config), None)


def shallow_checkpointer(place: Place) -> None:
    with ShallowRedisSaver.from_conn_string(place.url, **saver_options(place)) as saver:
        saver.setup()
        app, config = graph(saver), thread("one")
        app.invoke({"steps": []}, config)
        same(app.invoke(Command(resume="yes"), config), {"steps": ["draft", "yes", "send"]})
        same(app.get_state(config).values, {"steps": ["draft", "yes", "send"]})


async def async_shallow_checkpointer(place: Place) -> None:
    async with AsyncShallowRedisSaver.from_conn_string(place.url, **saver_options(place)) as saver:
        app, config = graph(saver), thread("one")
        await app.ainvoke({"steps": []}, config)
        same(await app.ainvoke(Command(resume="yes"), config), {"steps": ["draft", "yes", "send"]})


def expiring_checkpoints(place: Place) -> None:
    ttl = {"default_ttl": 10, "refresh_on_read": True}
    with RedisSaver.from_conn_string(place.url, ttl=ttl, **saver_options(place)) as saver:
        saver.setup()
        app, client = graph(saver), Redis.from_url(place.url)
        app.invoke({"steps": []}, thread("one"))
        same(app.get_state(thread("one")).values, {"steps": ["draft"]})
        for key in client.keys(f"{place.name}c:*"):
            assert 0 < client.ttl(key) <= 600
            client.pexpire(key, 1)
        until("the checkpoints expire", lambda: not list(saver.list(thread("one"))))


def store(place: Place) -> None:
    with RedisStore.from_conn_string(place.url, **store_options(place)) as items:
        items.setup()
        items.batch([PutOp(("notes",), key, {"text": it, "of": key}) for key, it in NOTES.items()])
        found = items.batch([GetOp(("notes",), key) for key in ("pet", "absent")])
        same([it is not None for it in found], [True, False])
        best = items.search(("notes",), query="has two cats", limit=2)
        same((len(best), best[0].key, round(best[0].score or 0, 4)), (2, "pet", 1))
        same([it.key for it in items.search(("notes",), filter={"of": "home"})], ["home"])
        pages = [items.search(("notes",), limit=2, offset=offset) for offset in (0, 2)]
        same(sorted(it.key for page in pages for it in page), sorted(NOTES))
        items.delete(("notes",), "pet")
        same(items.get(("notes",), "pet"), None)
        same(sorted(it.key for it in items.search(("notes",), query="cats")), ["food", "home"])
        items.put(("drafts",), "brief", {"text": "soon gone"}, ttl=1 / 60)
        until("the item expires", lambda: not items.search(("drafts",)))


def nested_namespaces(place: Place) -> None:
    with RedisStore.from_conn_string(place.url, **store_options(place)) as items:
        items.setup()
        for text in "old", "new":
            for namespace in NAMESPACES:
                items.put(namespace, "the-key", {"text": text, "in": list(namespace)})
        for namespace in NAMESPACES:
            same(value(items.get(namespace, "the-key")), {"text": "new", "in": list(namespace)})
            same(namespaces(items.search(namespace, limit=99)), below(namespace))
            same(namespaces(items.search(namespace, query="new", limit=99)), below(namespace))
        same(namespaces(items.search((), limit=99)), sorted(NAMESPACES))
        same(items.list_namespaces(prefix=("users",)), below(("users",)))
        same(items.list_namespaces(prefix=("users", "bob"), max_depth=2), [("users", "bob")])
        same(items.list_namespaces(suffix=("bob", "notes")), [("users", "bob", "notes")])
        items.delete(("users", "alice"), "the-key")
        same(items.get(("users", "alice"), "the-key"), None)
        same(len(items.search((), limit=99)), len(NAMESPACES) - 1)


async def async_store(place: Place) -> None:
    async with AsyncRedisStore.from_conn_string(place.url, **store_options(place)) as items:
        await items.setup()
        for text in "old", "new":
            for namespace in NAMESPACES:
                await items.aput(namespace, "the-key", {"text": text, "in": list(namespace)})
        for namespace in NAMESPACES:
            item = await items.aget(namespace, "the-key")
            same(value(item), {"text": "new", "in": list(namespace)})
            found = await items.asearch(namespace, query="new", limit=99)
            same(namespaces(found), below(namespace))
        same(await items.alist_namespaces(prefix=("users",)), below(("users",)))
        await items.adelete(("users", "alice"), "the-key")
        same(len(await items.asearch((), limit=99)), len(NAMESPACES) - 1)


def async_store_with_older_redisvl(place: Place) -> None:
    """With the latest RedisVL, its constructor raises a TypeError before it sends anything."""
    settings = os.environ | {"PYTHONPATH": f"{sys.prefix}/older"}
    subprocess.run([sys.executable, __file__, *place], env=settings, check=True)


def checkpointer_ledger(place: Place) -> Ledger:
    saver = RedisSaver(place.url, **saver_options(place))
    saver.setup()
    builder = StateGraph(State)
    builder.add_node("note", lambda state: None).add_edge(START, "note")
    app = builder.compile(checkpointer=saver)

    def read() -> list[int]:
        starts = saver.list(None, filter={"source": "input"}, limit=10_000)
        return [int(it.config["configurable"]["thread_id"]) for it in starts]

    return Ledger(lambda number: app.invoke({"steps": []}, thread(str(number))), read)


def store_ledger(place: Place) -> Ledger:
    items = RedisStore(Redis.from_url(place.url), **store_options(place))
    items.setup()

    def write(number: int) -> None:
        """The second write must find the first one, or it leaves a duplicate."""
        for text in "old", "new":
            items.put(("users", "alice"), str(number), {"text": text})

    return Ledger(write, lambda: [int(it.key) for it in items.search(("users",), limit=10_000)])


CHECKS = [
    checkpointer,
    subgraph,
    async_checkpointer,
    shallow_checkpointer,
    async_shallow_checkpointer,
    expiring_checkpoints,
    store,
    nested_namespaces,
    async_store_with_older_redisvl,
]
LEDGERS = [checkpointer_ledger, store_ledger]

if __name__ == "__main__":
    asyncio.run(async_store(Place(*sys.argv[1:])))
