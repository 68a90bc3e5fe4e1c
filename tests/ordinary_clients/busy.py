"""Keeps the workers of one library busy, for `measure job-queues`: busy.py LIBRARY URL.

The input line `progress` waits for further jobs, and `finish` for all. Each is answered with the
number of complete jobs.
"""

import os
import select
import sys

import redis

import queues
from nodes import until

# The jobs that wait for a worker, at least. RQ forks for each job, so it is the slowest.
BACKLOG = {"celery": 100, "rq": 30, "bullmq": 400, "sidekiq": 400}


def main(name: str, url: str) -> None:
    os.environ.update(REDIS_URL=url, RQ_REDIS_URL=url, JOB_MS="50")
    kind = next(kind for kind in queues.KINDS if kind.__name__.lower() == name)
    queue = kind(redis.Redis.from_url(url))
    # A pool would replace a worker of RQ that has ended.
    single = (sys.executable, "-m", "rq.cli", "worker", *queues.QUEUES)
    added = 0
    with queues.working(single if name == "rq" else kind.worker) as workers:

        def completed() -> int:
            assert workers.poll() is None, f"the workers of {name} have ended"
            return len(queue.completed())

        def reach(goal: int) -> None:
            until(f"{name} completes {goal} jobs", lambda: completed() >= goal)

        while True:
            if added - completed() < BACKLOG[name]:
                queue.add(range(added, added + BACKLOG[name]))
                added += BACKLOG[name]
            if not select.select([sys.stdin], [], [], 0.5)[0]:
                continue
            if (request := sys.stdin.readline().strip()) != "progress":
                break
            reach(min(added, completed() + 5))
            print(completed(), flush=True)
        if request == "finish":
            reach(added)
            assert sorted(queue.completed()) == list(range(added)), "each job is complete once"
            print(added, flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
