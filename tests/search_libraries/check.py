"""Runs libraries that need search indexes. tests/README.md describes the method."""

import argparse
import asyncio
import shutil
import sys
import tempfile
from collections.abc import Iterator
from contextlib import closing
from itertools import count
from pathlib import Path
from types import ModuleType

import page
import with_langchain
import with_langgraph
import with_node
import with_redis_om
import with_redis_py
import with_redisvl
from cluster import Cluster
from common import Place
from failover import Witness, kill_leader, restart_all

Library = ModuleType | with_node.Library

LIBRARIES: dict[str, Library] = {
    "langgraph": with_langgraph,
    "redisvl": with_redisvl,
    "langchain": with_langchain,
    "redis-om": with_redis_om,
    "redis-py": with_redis_py,
    "langchain.js": with_node.LANGCHAIN,
    "langgraph.js": with_node.LANGGRAPH,
}
# Nodes and partitions.
SHAPES = ["3x1", "5x1", "5x16"]


def run_checks(libraries: list[Library], url: str, names: Iterator[str]) -> int:
    checks = [check for library in libraries for check in library.CHECKS]
    for check in checks:
        if asyncio.iscoroutine(outcome := check(Place(url, next(names)))):
            asyncio.run(outcome)
    return len(checks)


def run_all(cluster: Cluster, libraries: list[Library]) -> None:
    names = (f"t{number:03}" for number in count())
    leader = cluster.leader()
    follower = next(host for host in cluster.hosts if host != leader)
    page.run_programs(cluster.url(follower))
    print("  the programs of the manual print what it shows")
    print(f"  {run_checks(libraries, cluster.url(follower), names)} checks pass")

    ledgers = [ledger for library in libraries for ledger in library.LEDGERS]
    witnesses = [Witness(ledger, next(names), cluster) for ledger in ledgers]
    killed = kill_leader(cluster, witnesses)
    print(f"  queries find all {sum(it.written for it in witnesses)} writes around a killed leader")
    print(f"  {run_checks(libraries, cluster.url(cluster.leader()), names)} checks pass without it")
    cluster.restart(killed)
    for witness in witnesses:
        witness.check(killed)
    print("  after its restart, queries at that node find them too")
    restart_all(cluster, witnesses)
    print("  after a kill of all nodes, each library goes on with all its writes")
    print(f"  {run_checks(libraries, cluster.url(follower), names)} checks pass then")


def main() -> None:
    parser = argparse.ArgumentParser("tests/search_libraries.sh", description=__doc__)
    option = parser.add_argument
    # The script passes this one.
    option("driftless", type=Path, help=argparse.SUPPRESS)
    option("--libraries", nargs="+", choices=LIBRARIES, default=list(LIBRARIES))
    option("--shapes", nargs="+", choices=SHAPES, default=SHAPES, help="nodes and partitions")
    options = parser.parse_args()
    for shape in options.shapes:
        nodes, partitions = map(int, shape.split("x"))
        print(f"nodes: {nodes}, partitions: {partitions}")
        folder = Path(tempfile.mkdtemp(prefix="driftless-search-"))
        try:
            with closing(Cluster(options.driftless.resolve(), folder, nodes)) as cluster:
                cluster.found(partitions)
                run_all(cluster, [LIBRARIES[name] for name in options.libraries])
        except Exception:
            again = f"{parser.prog} --shapes {shape} --libraries {' '.join(options.libraries)}"
            print(f"The logs are in {folder}. To repeat it: {again}", file=sys.stderr)
            raise
        shutil.rmtree(folder)
    print("all libraries work")


if __name__ == "__main__":
    main()
