"""Queues, Django's caches and redis-py's pipeline, all at once in keyspace 0 of 16 partitions.

Arguments: the program, the directory and the first port of a running cluster, the number of the
node that the clients use, and then `grow`, or `kill` with the numbers of other nodes.
"""

import os
import subprocess
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext

import redis
from django.core.cache.backends.redis import RedisCache

import queues
from nodes import Nodes, until, url

BATCH = 20
# Libraries cause these errors on Redis too, when they probe for commands and scripts.
PROBES = {"errorstat_ERR", "errorstat_NOSCRIPT"}


class Batches:
    """Django's set_many and redis-py's default pipeline. Both are transactions on many keys."""

    worker = None

    def __init__(self, client):
        self.client, self.cache, self.done = client, RedisCache(os.environ["REDIS_URL"], {}), []

    def add(self, numbers):
        for number in numbers:
            values = {f"key:{at}": number for at in range(8)}
            assert self.cache.set_many(values, timeout=600) == []
            assert self.cache.get_many(values) == values
            pipeline = self.client.pipeline().incr("count").rpush("list", 0).sadd("set", number)
            assert pipeline.execute() == [number + 1, number + 1, 1]
            self.done.append(number)
            time.sleep(0.02)

    def completed(self):
        return self.done


class Dramatiq:
    """Its script declares only the key `dramatiq`."""

    worker = (sys.executable, "-m", "dramatiq", "dramatiq_jobs", "--processes=1", "--threads=4")

    def __init__(self, client):
        # The module reads the address when it is imported.
        from dramatiq_jobs import echo

        self.client, self.actor = client, echo

    def add(self, numbers):
        for number in numbers:
            self.actor.send_with_options(args=(number,), delay=500 if number % 100 == 99 else None)

    def completed(self):
        return [int(number) for number in self.client.lrange("completed:dramatiq", 0, -1)]


class ScatteredBullMq(queues.BullMq):
    """Its prefix is not colocated, so each of its scripts spans partitions."""

    prefix = "scattered"
    worker = ("node", "bullmq.cjs", prefix, "work")


class Cacheops:
    """Cached queries, and their invalidation."""

    worker = None

    def __init__(self, _client):
        # The module reads the address when it is imported.
        import cached_models

        cached_models.create_table()
        self.check, self.done = cached_models.check_invalidation, []

    def add(self, numbers):
        for number in numbers:
            self.check(number)
            self.done.append(number)

    def completed(self):
        return self.done


class Feeder:
    """Keeps a program busy until `stop` is set. Then each job must have run exactly once."""

    def __init__(self, kind, stop, threads):
        self.name, self.added = kind.__name__, 0
        self.future = threads.submit(self.run, kind, stop)

    def run(self, kind, stop):
        queue = kind(redis.Redis.from_url(os.environ["REDIS_URL"]))
        with queues.working(kind.worker) if kind.worker else nullcontext() as workers:

            def has_completed(count):
                assert not workers or workers.poll() is None, f"{self.name}'s workers have ended"
                return len(queue.completed()) >= count

            while not stop.wait(0.2):
                queue.add(range(self.added, self.added + BATCH))
                # A few jobs are scheduled for later.
                until(f"{self.name} goes on", lambda: has_completed((self.added + BATCH) * 0.95))
                self.added += BATCH
            until(f"all jobs of {self.name} are complete", lambda: has_completed(self.added))
        assert sorted(queue.completed()) == list(range(self.added)), self.name


def await_progress(feeders):
    for feeder, before in [(feeder, feeder.added) for feeder in feeders]:
        while feeder.added == before:
            if feeder.future.done():
                raise feeder.future.exception()
            time.sleep(0.02)


def main(program, data, first_port, own, action, *victims):
    start = [program, "cluster", "start", "--nodes", "5", "--detach"]
    nodes = Nodes(int(first_port), [*start, "--first-port", first_port, "--data-dir", data], 5)
    port = nodes.ports[int(own) - 1]
    os.environ["REDIS_URL"] = os.environ["RQ_REDIS_URL"] = url(port)
    client, stop = redis.Redis.from_url(url(port)), threading.Event()
    client.flushall()
    kinds = [*queues.KINDS, Batches, Dramatiq, ScatteredBullMq, Cacheops]
    with ThreadPoolExecutor(len(kinds)) as threads:
        feeders = [Feeder(kind, stop, threads) for kind in kinds]
        try:
            await_progress(feeders)
            if action == "grow":
                nodes.restart()
                reshard = [program, "ring", "set", "partitions", "16", "--wait", "-p", str(port)]
                subprocess.run(reshard, check=True, stdout=subprocess.DEVNULL)
                await_progress(feeders)
            for victim in victims:
                nodes.kill(nodes.ports[int(victim) - 1])
                await_progress(feeders)
                nodes.restart()
            await_progress(feeders)
        finally:
            stop.set()
    for feeder in feeders:
        feeder.future.result()
    errors = set(client.info("errorstats")) - PROBES
    assert "errorstat_CROSSSLOT" not in errors and (victims or not errors), errors
    counts = ", ".join(f"{feeder.name} {feeder.added}" for feeder in feeders)
    print(f"{' '.join([action, *victims])}: all jobs are complete: {counts}")


if __name__ == "__main__":
    main(*sys.argv[1:])
