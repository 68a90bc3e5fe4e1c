"""Drives one of the programs in writers/, and judges what it reads.

Such a program takes a mode (`address`, `sentinel`, `cluster` or `cluster-replicas`) and ports on
127.0.0.1. It creates one client, and prints the version of its library. Then each line of its input
is a request, and it prints what the library returns as one line of JSON:

    write KEY          HSET KEY name KEY
    read KEY           HMGET KEY name
    pipeline KEY...    the same read for each key, in one pipeline

`{"error": TEXT}` stands for a request that failed, or for one failed read of a pipeline.

The keys are hashes because HMGET returns an array. A library can mistake a push for an array, but
it fails with an error if it expects a string.
"""

import json
import os
import time
from collections import Counter
from contextlib import suppress
from itertools import count
from pathlib import Path
from subprocess import PIPE, Popen
from threading import Thread
from typing import Any

SECONDS_BETWEEN_WRITES = 0.1
# A push waits on an idle connection for the next request, so most requests must be pipelines,
# even if the machine is so busy that the next write is due.
LEAST_PIPELINES_PER_WRITE = 3
# Without this pause, the clients would starve the nodes on two cores.
SECONDS_BETWEEN_PIPELINES = 0.01
KEYS_IN_A_PIPELINE = 4


def is_error(reply: Any) -> bool:
    return isinstance(reply, dict) and list(reply) == ["error"]


class Judge:
    """Counts bad answers. Each key is written once, and read only after its acknowledgement."""

    def __init__(self) -> None:
        # "stale" is a missing value. "wrong" is anything else but the right value or an error.
        self.counts: Counter[str] = Counter()
        self.examples: dict[str, str] = {}

    def write(self, key: str, reply: Any) -> bool:
        """Whether the write is acknowledged."""
        # HSET returns 0 if the library has sent it twice.
        if reply in (0, 1):
            return True
        if not is_error(reply):
            self._count("wrong", key, reply)
        return False

    def read(self, key: str, reply: Any) -> bool:
        """Whether the read got an answer, right or not."""
        if is_error(reply):
            return False
        if reply == [None]:
            self._count("stale", key, reply)
        elif reply != [key]:
            self._count("wrong", key, reply)
        return True

    def pipeline(self, keys: list[str], replies: Any) -> bool:
        """Whether all its reads got an answer."""
        if is_error(replies):
            return False
        if not isinstance(replies, list) or len(replies) != len(keys):
            self._count("wrong", " ".join(keys), replies)
            return False
        answered = [self.read(key, reply) for key, reply in zip(keys, replies, strict=True)]
        return all(answered)

    def _count(self, verdict: str, key: str, reply: Any) -> None:
        self.counts[verdict] += 1
        self.examples.setdefault(verdict, f"{json.dumps(reply)} for {key}")


class Writer:
    """Writes new keys with each hash tag in turn, and stays with a tag until a write succeeds.

    It reads each acknowledged key at once, and sends pipelines until the next write is due.
    """

    def __init__(self, command: list[str], tags: list[str], log: Path) -> None:
        self.version = ""
        self.acknowledged: list[str] = []
        self.judge = Judge()
        self.last_error = "no reply"
        self.restart_clock()
        self._tags = tags
        self._successes: Counter[str] = Counter()
        self.begin_round()
        self._log = log.open("a", buffering=1)
        self._process = Popen(command, stdin=PIPE, stdout=PIPE, stderr=self._log)
        self._thread = Thread(target=self._run)
        self._thread.start()

    def restart_clock(self) -> None:
        self._written_at = time.monotonic()
        self.longest_pause = 0.0

    def begin_round(self) -> None:
        needed = {"write": len(self._tags), "read": 1, "pipeline": 1}
        # One reply may be on its way already.
        self._goals = {it: self._successes[it] + 1 + needed[it] for it in needed}

    def has_finished_round(self) -> bool:
        """Whether it has written with every tag since `begin_round`, and has read in both ways."""
        return all(self._successes[request] >= goal for request, goal in self._goals.items())

    def is_busy(self) -> bool:
        return self._thread.is_alive() and not self.has_finished_round()

    def stop(self) -> None:
        self._process.kill()
        self._process.wait()
        self._thread.join()
        self._log.close()

    def _run(self) -> None:
        with suppress(BrokenPipeError, EOFError):
            self.version = self._next_line()
            for number in count():
                due = time.monotonic() + SECONDS_BETWEEN_WRITES
                tag = self._tags[len(self.acknowledged) % len(self._tags)]
                key = f"{{{tag}}}:{self._process.pid}:{number}"
                if self._write(key):
                    self._read(key)
                self._pipeline_until(due)
        self.last_error = "the program has ended"

    def _write(self, key: str) -> bool:
        if not self.judge.write(key, self._ask("write", [key])):
            return False
        now = time.monotonic()
        self.longest_pause = max(self.longest_pause, now - self._written_at)
        self._written_at = now
        self.acknowledged.append(key)
        self._successes["write"] += 1
        return True

    def _read(self, key: str) -> None:
        if self.judge.read(key, self._ask("read", [key])):
            self._successes["read"] += 1

    def _pipeline_until(self, due: float) -> None:
        for number in count():
            if number >= LEAST_PIPELINES_PER_WRITE and time.monotonic() >= due:
                return
            # The keys of a pipeline share a tag, because ioredis sends it to a single node.
            newest = -1 - number % len(self._tags)
            keys = self.acknowledged[newest :: -len(self._tags)][:KEYS_IN_A_PIPELINE]
            if keys and not self._pipeline(keys):
                # More timeouts in a row would lengthen the pause between two writes.
                time.sleep(max(0, due - time.monotonic()))
                return
            time.sleep(SECONDS_BETWEEN_PIPELINES)

    def _pipeline(self, keys: list[str]) -> bool:
        if answered := self.judge.pipeline(keys, self._ask("pipeline", keys)):
            self._successes["pipeline"] += 1
        return answered

    def _ask(self, request: str, keys: list[str]) -> Any:
        assert self._process.stdin
        line = " ".join([request, *keys])
        os.write(self._process.stdin.fileno(), f"{line}\n".encode())
        reply = self._next_line()
        print(time.strftime("%X"), line, reply, file=self._log)
        if '"error"' in reply:
            self.last_error = reply
        return json.loads(reply)

    def _next_line(self) -> str:
        assert self._process.stdout
        if not (line := self._process.stdout.readline()).endswith(b"\n"):
            raise EOFError
        return line.decode().strip()
