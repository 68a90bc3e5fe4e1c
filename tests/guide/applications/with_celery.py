"""A job that adds a word to a set. As a program, it prints each word whose job has succeeded."""

import os
import time
import uuid

from celery import Celery  # type: ignore[import-not-found]
from redis import Redis

url = os.environ["REDIS_PY_URL"]
app = Celery("with_celery", broker=url, backend=url)
client = Redis.from_url(url)


@app.task(name="add")  # type: ignore[untyped-decorator]
def add(word: str) -> None:
    client.sadd("written", word)


while __name__ == "__main__":
    word = uuid.uuid4().hex
    try:
        add.delay(word).get(timeout=3)
        print("acknowledged", word, time.time(), flush=True)
    except Exception as error:  # noqa: BLE001
        print("error", repr(error), flush=True)
    time.sleep(0.2)
