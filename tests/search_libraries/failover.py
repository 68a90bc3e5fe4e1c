"""Each library writes at one node and searches at another, while nodes are killed."""

from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from threading import Event

from cluster import Cluster
from common import Ledger, Place, same, until

# The writes of each library before the kill, and again after it.
ROUNDS = 5


class Witness:
    """After each write, a query must find every item so far, and each only once."""

    def __init__(self, ledger: Callable[[Place], Ledger], name: str, cluster: Cluster) -> None:
        self.written = 0
        self._title = f"{ledger.__module__}.{ledger.__name__}"
        self._at = {host: ledger(Place(cluster.url(host), name)) for host in cluster.hosts}

    def write(self, host: str) -> None:
        self._at[host].write(self.written)
        self.written += 1

    def check(self, host: str) -> None:
        same((self._title, sorted(self._at[host].read())), (self._title, [*range(self.written)]))

    def go_on(self, writer: str, reader: str, stop: Event) -> None:
        while not stop.is_set():
            self.write(writer)
            self.check(reader)


def kill_leader(cluster: Cluster, witnesses: list[Witness]) -> str:
    """Returns the killed host. No client of another node may get an error."""
    leader, stop = cluster.leader(), Event()
    writer, reader, *_ = (host for host in cluster.hosts if host != leader)
    for witness in witnesses:
        witness.write(leader)

    with ThreadPoolExecutor(len(witnesses)) as threads:
        running = [threads.submit(it.go_on, writer, reader, stop) for it in witnesses]

        def await_rounds() -> None:
            goals = {it: it.written + ROUNDS for it in witnesses}

            def has_ended() -> bool:
                has_failed = any(it.done() for it in running)
                return has_failed or all(it.written >= goal for it, goal in goals.items())

            until("each library has written", has_ended)

        try:
            await_rounds()
            cluster.kill(leader)
            await_rounds()
        finally:
            stop.set()
        for future in running:
            future.result()
    return leader


def restart_all(cluster: Cluster, witnesses: list[Witness]) -> None:
    """No replica keeps an index. The same clients go on, and some write by what they look up."""
    for host in cluster.hosts:
        cluster.kill(host)
    cluster.restart(*cluster.hosts)
    for writer, reader in zip(cluster.hosts, reversed(cluster.hosts), strict=True):
        for witness in witnesses:
            witness.write(writer)
            witness.check(reader)
