"""Counts until the input ends: a part of the measurement `elastic`."""

import json
import select
import sys
import time

from redis import Redis, __version__
from redis.cluster import RedisCluster

KEYS = 64
port, mode = int(sys.argv[1]), sys.argv[2]
client = (Redis if mode == "plain" else RedisCluster)(host="127.0.0.1", port=port)
print(__version__, flush=True)
answered, errors, wrong, longest = 0, [], 0, 0
while not select.select([sys.stdin], [], [], 0)[0]:
    begun = time.monotonic()
    try:
        wrong += client.incr(f"python:{mode}:{answered % KEYS}") != answered // KEYS + 1
        answered += 1
    except Exception as error:
        errors.append(repr(error))
    longest = max(longest, time.monotonic() - begun)
print(json.dumps([answered, errors, wrong, round(longest * 1000)]), flush=True)
