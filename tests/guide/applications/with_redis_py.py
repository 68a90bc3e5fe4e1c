"""Adds new words to a set, and prints each one that is acknowledged."""

import os
import time
import uuid

from redis import Redis, RedisError

client = Redis.from_url(os.environ["REDIS_PY_URL"])
while True:
    word = uuid.uuid4().hex
    try:
        client.sadd("written", word)
        print("acknowledged", word, time.time(), flush=True)
    except RedisError as error:
        print("error", repr(error), flush=True)
    time.sleep(0.1)
