"""The models of redis-om."""

import struct
from datetime import UTC, datetime
from typing import Any

import aredis_om
from redis_om import (
    EmbeddedJsonModel,
    Field,
    HashModel,
    JsonModel,
    KNNExpression,
    SchemaDetector,
    VectorFieldOptions,
    get_redis_connection,
)
from redis_om.model.model import model_registry

from common import DIMENSIONS, Ledger, Place, embed, same, until

VECTORS = VectorFieldOptions.flat(
    VectorFieldOptions.TYPE.FLOAT32, DIMENSIONS, VectorFieldOptions.DISTANCE_METRIC.COSINE
)
PEOPLE = [
    {"name": "Ann", "email": "ann@example.com", "age": 38, "bio": "runs with horses"},
    {"name": "Bob", "email": "bob@example.org", "age": 25, "bio": "running a kitchen"},
    {"name": "Anton", "email": "a.n-t@example.com", "age": 61, "bio": "garden birds"},
]


def migrate() -> None:
    """Creates the indexes of the models that were defined since the last call."""
    SchemaDetector().run()
    detector = SchemaDetector()
    detector.detect_migrations()
    same(detector.migrations, [])
    model_registry.clear()


def person_model(place: Place, base: Any) -> Any:
    class Person(base, index=True):  # type: ignore[call-arg]
        name: str = Field(index=True)
        email: str = Field(index=True)
        age: int = Field(index=True, sortable=True)
        bio: str = Field(index=True, full_text_search=True)

        class Meta:
            database = get_redis_connection(url=place.url)
            global_key_prefix = place.name

    migrate()
    return Person


def names(people: list[Any]) -> list[str]:
    return [person.name for person in people]


def check_model(person: Any) -> None:
    ann, bob, _ = person.add([person(**it) for it in PEOPLE])
    same(person.get(ann.pk), ann)
    same(len(list(person.all_pks())), 3)
    for condition, expected in [
        (person.email == "a.n-t@example.com", ["Anton"]),
        (person.name != "Ann", ["Bob", "Anton"]),
        (person.name << ["Ann", "Bob"], ["Bob", "Ann"]),
        (person.name >> ["Ann", "Bob"], ["Anton"]),
        (person.name.startswith("An"), ["Ann", "Anton"]),
        (person.email.endswith("org"), ["Bob"]),
        (person.name.contains("nto"), ["Anton"]),
        (person.bio % "run", ["Bob", "Ann"]),
        ((person.age >= 38) & (person.age < 61), ["Ann"]),
        ((person.age > 60) | (person.name == "Bob"), ["Bob", "Anton"]),
        (~(person.name == "Bob") & (person.age < 50), ["Ann"]),
        (~((person.name == "Bob") | (person.age == 38)), ["Anton"]),
    ]:
        same(names(person.find(condition).sort_by("age").all()), expected)
        same(person.find(condition).count(), len(expected))
    same(names(person.find().sort_by("-age").page(1, 2)), ["Ann", "Bob"])
    same(names(person.find().sort_by("age").all(batch_size=2)), ["Bob", "Ann", "Anton"])
    same(person.find(person.age == 25).values("name").all(), [{"name": "Bob"}])

    ann.update(age=39)
    person.find(person.age == 39).update(name="Anne")
    same(person.find(person.name == "Anne").first().age, 39)
    person.find(person.age > 60).delete()
    bob.expire(1)
    until("Bob expires", lambda: names(person.find().all()) == ["Anne"])
    person.delete(ann.pk)
    same(person.find().count(), 0)


def hash_model(place: Place) -> None:
    check_model(person_model(place, HashModel))


def json_model(place: Place) -> None:
    check_model(person_model(place, JsonModel))


def nested_model(place: Place) -> None:
    class Address(EmbeddedJsonModel, index=True):  # type: ignore[call-arg]
        city: str = Field(index=True)

        # It asks its own connection whether the server has JSON.
        class Meta:
            database = get_redis_connection(url=place.url)
            embedded = True

    class Shop(JsonModel, index=True):  # type: ignore[call-arg]
        name: str
        address: Address
        goods: list[str] = Field(index=True)
        is_open: bool = Field(index=True)
        since: datetime = Field(index=True, sortable=True)
        vector: list[float] = Field(vector_options=VECTORS)
        distance: float | None = None

        class Meta:
            database = get_redis_connection(url=place.url)
            global_key_prefix = place.name

    migrate()
    shop: Any = Shop
    for name, city, year in ("tea cups", "New York", 1990), ("tea bread", "York", 2010):
        fields = {"goods": name.split(), "vector": embed(name), "is_open": year > 2000}
        since = datetime(year, 1, 1, tzinfo=UTC)
        shop(name=name, address=Address(city=city), since=since, **fields).save()
    same(names(shop.find(shop.address.city == "York").all()), ["tea bread"])
    same(names(shop.find(shop.goods << ["cups"]).all()), ["tea cups"])
    same(names(shop.find(shop.is_open == True).all()), ["tea bread"])
    same(names(shop.find(shop.since < datetime(2000, 1, 1, tzinfo=UTC)).all()), ["tea cups"])
    cities = shop.find().sort_by("since").values("address__city").all()
    same(cities, [{"address__city": "New York"}, {"address__city": "York"}])
    bread = struct.pack(f"<{DIMENSIONS}f", *embed("bread"))
    knn = KNNExpression(2, shop.vector, shop.distance, bread)
    same(names(shop.find(knn=knn).all()), ["tea bread", "tea cups"])


async def async_model(place: Place) -> None:
    class Pet(aredis_om.JsonModel, index=True):  # type: ignore[call-arg]
        name: str = aredis_om.Field(index=True)
        age: int = aredis_om.Field(index=True, sortable=True)

        class Meta:
            database = aredis_om.get_redis_connection(url=place.url)
            global_key_prefix = place.name

    await aredis_om.SchemaDetector().run()
    pet: Any = Pet
    await pet.add([pet(name="Rex", age=3), pet(name="Tom", age=9)])
    same(names(await pet.find(pet.age > 1).sort_by("-age").all()), ["Tom", "Rex"])
    await pet.find(pet.name == "Tom").delete()
    same(await pet.find().count(), 1)
    await pet.db().aclose()


def model_ledger(place: Place) -> Ledger:
    person = person_model(place, JsonModel)
    return Ledger(
        lambda number: person(**PEOPLE[0] | {"pk": str(number), "age": number}).save(),
        lambda: [it.age for it in person.find(person.name == "Ann").all()],
    )


CHECKS = [hash_model, json_model, nested_model, async_model]
LEDGERS = [model_ledger]
