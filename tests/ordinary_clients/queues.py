"""Celery, RQ, BullMQ and Sidekiq. Each completes all its jobs, though the leader is killed midway.

The clients use a node that does not lead, because a client of one address needs its node.
"""

import os
import subprocess
import sys
import tempfile
from contextlib import contextmanager
from pathlib import Path

import redis
import rq

from nodes import until, url

JOBS = 1000
# The workers of Celery, RQ and Sidekiq wait on both queues at once.
QUEUES = ("default", "urgent")
HERE = Path(__file__).parent


class Celery:
    worker = (sys.executable, "-m", "celery", "-A", "celery_jobs", "worker", "--concurrency=2")
    worker += ("--queues", ",".join(QUEUES))

    def __init__(self, _client):
        # The module reads the address when it is imported.
        from celery_jobs import echo

        self.task, self.open, self.done = echo, [], []

    def add(self, numbers):
        self.open += [self.task.apply_async([it], queue=QUEUES[it % 2]) for it in numbers]

    def completed(self):
        while self.open and self.open[0].successful():
            self.done.append(self.open.pop(0).result)
        return self.done


class Rq:
    worker = (sys.executable, "-m", "rq.cli", "worker-pool", "--num-workers", "2", "--quiet")
    worker += QUEUES

    def __init__(self, client):
        self.queues = [rq.Queue(name, connection=client) for name in QUEUES]
        self.open, self.done = [], []

    def add(self, numbers):
        self.open += [self.queues[number % 2].enqueue("builtins.int", number) for number in numbers]

    def completed(self):
        while self.open and self.open[0].is_finished:
            self.done.append(self.open.pop(0).return_value())
        return self.done


class BullMq:
    prefix = "bull"
    worker = ("node", "bullmq.cjs", prefix, "work")

    def __init__(self, client):
        self.client = client

    def add(self, numbers):
        run("node", "bullmq.cjs", self.prefix, "add", str(numbers.start), str(numbers.stop))

    def completed(self):
        ids = self.client.zrange(f"{self.prefix}:echo:completed", 0, -1)
        return [int(name.removeprefix(b"job-")) for name in ids]


class Sidekiq:
    worker = ("sidekiq", "--require", "./sidekiq_jobs.rb", "--concurrency", "4")
    worker += tuple(f"--queue={name}" for name in QUEUES)

    def __init__(self, client):
        self.client = client

    def add(self, numbers):
        run("ruby", "sidekiq_jobs.rb", str(numbers.start), str(numbers.stop))

    def completed(self):
        return [int(number) for number in self.client.lrange("completed", 0, -1)]


KINDS = (Celery, Rq, BullMq, Sidekiq)


def run(*command):
    subprocess.run(command, cwd=HERE, check=True)


@contextmanager
def working(command):
    """Runs workers. Their output is shown only after a failure."""
    with tempfile.TemporaryFile("w+") as log:
        workers = subprocess.Popen(command, cwd=HERE, stdout=log, stderr=log)
        try:
            yield workers
        except BaseException:
            log.seek(0)
            print(*log.readlines()[-40:], sep="", file=sys.stderr)
            raise
        finally:
            workers.terminate()
            workers.wait()


def check(kind, keyspace, nodes):
    port = nodes.follower()
    os.environ["REDIS_URL"] = os.environ["RQ_REDIS_URL"] = url(port, keyspace)
    queue = kind(redis.Redis.from_url(url(port, keyspace)))
    queue.add(range(JOBS // 2))
    with working(kind.worker) as workers:

        def has_completed(count):
            assert workers.poll() is None, "the workers have ended"
            return len(queue.completed()) >= count

        until("some jobs are complete", lambda: has_completed(JOBS // 10))
        leader = nodes.leader()
        assert leader != port, "the node of the clients has become the leader"
        before = len(queue.completed())
        nodes.kill(leader)
        queue.add(range(JOBS // 2, JOBS))
        until("all jobs are complete", lambda: has_completed(JOBS))
    assert sorted(queue.completed()) == list(range(JOBS))
    nodes.restart()
    print(f"{kind.__name__}: {JOBS} jobs are complete; the leader was killed after {before}")


def check_all(nodes):
    for keyspace, kind in enumerate(KINDS, start=2):
        check(kind, keyspace, nodes)
