"""The nodes that ordinary_clients.sh has started."""

import os
import signal
import subprocess
import time
from collections.abc import Callable
from typing import Any, TypeVar

import redis

HOST = "127.0.0.1"
PATIENCE = 180

T = TypeVar("T")


def until(what: str, attempt: Callable[[], T]) -> T:
    """Polls for a state, and returns the first true result."""
    end = time.monotonic() + PATIENCE
    while not (result := attempt()):
        assert time.monotonic() < end, f"waited in vain until {what}"
        time.sleep(0.02)
    return result


def url(port: int, keyspace: int = 0) -> str:
    return f"redis://{HOST}:{port}/{keyspace}"


class Nodes:
    def __init__(self, first_port: int, start_command: list[str], count: int = 3) -> None:
        self.ports = [first_port + at for at in range(count)]
        self.start_command = start_command

    def info(self, port: int) -> dict[str, Any]:
        with redis.Redis(HOST, port) as client:
            return dict(client.info())

    def leader(self) -> int:
        """The port of the node that leads the keys."""

        def leaders() -> list[int]:
            return [port for port in self.ports if self.info(port)["driftless_partitions_led"]]

        return until("a node leads", leaders)[0]

    def follower(self) -> int:
        leader = self.leader()
        return next(port for port in self.ports if port != leader)

    def kill(self, port: int) -> None:
        os.kill(self.info(port)["process_id"], signal.SIGKILL)

    def restart(self) -> None:
        """Starts the nodes that do not run."""
        subprocess.run(self.start_command, check=True, stdout=subprocess.DEVNULL)
