"""redis-py, the cache of Django, and a queue with workers."""

import os
import subprocess
import sys
import tempfile
import threading
import time

import redis

first = int(sys.argv[1])
urls = [f"redis://127.0.0.1:{first + at}/0" for at in range(3)]


def redis_py():
    client, other = (redis.Redis.from_url(url, decode_responses=True) for url in urls[:2])
    # A pipeline is a transaction by default.
    with client.pipeline() as pipeline:
        answers = pipeline.set("a", 1).incr("a").hset("h", mapping={"f": "v"}).get("a").execute()
    assert answers == [True, 2, 1, "2"], answers

    def add(pipeline):
        now = int(pipeline.get("counter") or 0)
        pipeline.multi()
        pipeline.set("counter", now + 1)

    threads = [
        threading.Thread(target=lambda: [client.transaction(add, "counter") for _ in range(25)])
        for _ in range(4)
    ]
    [thread.start() for thread in threads]
    [thread.join() for thread in threads]
    assert other.get("counter") == "100"
    listener = other.pubsub()
    listener.subscribe("news")
    assert listener.get_message(timeout=5)["type"] == "subscribe"
    assert client.publish("news", "hello") == 1
    assert listener.get_message(timeout=5)["data"] == "hello"
    print("redis-py: pipelines, transactions with WATCH, and channels")


def hundred_keys(client):
    with client.pipeline() as pipeline:
        for number in range(20):
            text, count, fields, members, scores = (f"{kind}:{number}" for kind in "tchsz")
            pipeline.set(text, number, ex=600).append(text, "!").get(text).persist(text)
            pipeline.incrby(count, number).decr(count).delete(count).exists(count)
            pipeline.hset(fields, mapping={"a": 1, "b": 2}).hincrby(fields, "a", 4).hgetall(fields)
            pipeline.sadd(members, "a", "b").srem(members, "a", "c").smembers(members)
            pipeline.zadd(scores, {"a": 1, "b": 2}).zincrby(scores, 2.5, "a")
            pipeline.zrange(scores, 0, -1, withscores=True)
        return pipeline.execute()


def eventual():
    with tempfile.TemporaryDirectory() as directory:
        socket = f"{directory}/socket"
        command = ["redis-server", "--port", "0", "--unixsocket", socket, "--save", ""]
        server = subprocess.Popen(command, stdout=subprocess.DEVNULL)
        try:
            while not os.path.exists(socket):
                assert server.poll() is None, "redis-server has ended"
                time.sleep(0.05)
            wanted = hundred_keys(redis.Redis(unix_socket_path=socket))
        finally:
            server.terminate()
            server.wait()
    answers = hundred_keys(redis.Redis(host="127.0.0.1", port=first, db=1))
    assert answers == wanted, [pair for pair in zip(answers, wanted) if pair[0] != pair[1]]
    print(f"redis-py in an eventual keyspace: {len(answers)} answers for 100 keys, as in Redis")


def django():
    from django.conf import settings

    settings.configure(
        CACHES={
            "default": {
                "BACKEND": "django.core.cache.backends.redis.RedisCache",
                "LOCATION": urls,
            }
        }
    )
    from django.core.cache import cache

    values = {f"key:{number}": {"number": number} for number in range(20)}
    assert cache.set_many(values, timeout=60) == []
    assert cache.get_many(values) == values
    assert cache.add("visits", 1) and cache.incr("visits") == 2
    cache.delete_many(values)
    assert cache.get_many(values) == {}
    print("Django: set_many, get_many, add, incr")


def worker():
    """Workers wait in BRPOP at every node. Jobs come from one node."""
    done = []

    def work(url):
        client = redis.Redis.from_url(url, decode_responses=True)
        while (job := client.brpop(["jobs"], timeout=0)[1]) != "stop":
            done.append(int(job))

    workers = [threading.Thread(target=work, args=[url]) for url in urls * 2]
    [thread.start() for thread in workers]
    client = redis.Redis.from_url(urls[0])
    for job in range(100):
        client.lpush("jobs", job)
    client.lpush("jobs", *["stop"] * len(workers))
    [thread.join() for thread in workers]
    assert sorted(done) == list(range(100)), done
    print("workers in BRPOP: 100 jobs, each done once")


redis_py()
eventual()
django()
worker()
