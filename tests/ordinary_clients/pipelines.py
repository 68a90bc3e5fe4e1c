"""redis-py with its defaults sends pipelines of GET and INCR: a client of failovers.py."""

import select
import sys

import redis


def main(port: int, key: str) -> None:
    client = redis.Redis("127.0.0.1", port)
    sent = acknowledged = 0
    while not select.select([sys.stdin], [], [], 0)[0]:
        sent += 1
        pipeline = client.pipeline(transaction=False)
        pipeline.get(key)
        pipeline.incr(key)
        acknowledged += isinstance(pipeline.execute(raise_on_error=False)[1], int)
    print(redis.__version__, sent, acknowledged)


if __name__ == "__main__":
    main(int(sys.argv[1]), sys.argv[2])
