"""A model of Django whose queries django-cacheops caches. Its scripts use undeclared keys."""

import os

import django
from django.conf import settings
from django.db import connection, models
from django.test.utils import CaptureQueriesContext

settings.configure(
    INSTALLED_APPS=["cacheops"],
    DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}},
    CACHEOPS_REDIS=os.environ["REDIS_URL"],
    CACHEOPS={"shop.*": {"ops": "all", "timeout": 600}},
)
django.setup()

SHELVES = 4


class Item(models.Model):
    shelf = models.IntegerField()
    price = models.IntegerField()

    class Meta:
        app_label = "shop"


def create_table():
    """The database is in memory, so only this thread has the table."""
    with connection.schema_editor() as editor:
        editor.create_model(Item)


def prices(shelf, *, is_cached):
    """The prices on a shelf. They must come from the cache, or must not."""
    with CaptureQueriesContext(connection) as queries:
        found = list(Item.objects.filter(shelf=shelf).values_list("price", flat=True))
    assert (len(queries) == 0) == is_cached, f"shelf {shelf}: {len(queries)} queries"
    return sorted(found)


def check_invalidation(number):
    """Adds an item. Only the queries that it changes may leave the cache."""
    from cacheops import invalidate_model

    shelf, wanted = number % SHELVES, list(range(number % SHELVES, number + 1, SHELVES))
    # This finds the keys of the model by a pattern.
    invalidate_model(Item)
    assert prices(shelf, is_cached=False) == wanted[:-1]
    assert prices(SHELVES, is_cached=False) == []
    assert prices(shelf, is_cached=True) == wanted[:-1]
    Item.objects.create(shelf=shelf, price=number)
    assert prices(shelf, is_cached=False) == wanted
    assert prices(shelf, is_cached=True) == wanted
    assert prices(SHELVES, is_cached=True) == []
