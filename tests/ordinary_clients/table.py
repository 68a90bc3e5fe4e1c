"""Prints how each client library, in each of its modes, gets through the loss of nodes.

A cell fails if the client loses a write, gets stuck, or reads a wrong or stale answer.
tests/README.md describes the method.
"""

import argparse
import shutil
import sys
import tempfile
import time
from collections.abc import Iterable
from contextlib import ExitStack, closing
from pathlib import Path
from typing import NamedTuple

from servers import Driftless, RedisCluster, RedisSentinel, RedisServer, Servers
from writer import Writer

WRITERS = Path(__file__).parent / "writers"
MODES = {
    "address": "one address",
    "sentinel": "Sentinel",
    "sentinel-port": "Sentinel port",
    "cluster": "cluster",
    "cluster-replicas": "cluster, replica reads",
}
# valkey-glide has no Sentinel client. That of redis-rs demands that ROLE says `sentinel`.
ABSENT = {("valkey-glide", "sentinel"), ("valkey-glide", "sentinel-port"), ("redis-rs", "sentinel")}
FAULTS = {"kill": "leader killed", "restart": "rolling restart"}


class Row(NamedTuple):
    library: str
    mode: str
    command: tuple[str, ...]

    def report(self, text: str) -> None:
        print(f"  {self.library}, {MODES[self.mode]}: {text}", file=sys.stderr)


class Cell(NamedTuple):
    version: str
    text: str
    passes: bool = False


def all_rows(built: Path) -> list[Row]:
    commands = {
        "redis-py": (sys.executable, f"{WRITERS}/redis_py.py"),
        "ioredis": ("node", f"{WRITERS}/node.cjs", "ioredis"),
        "node-redis": ("node", f"{WRITERS}/node.cjs", "redis"),
        "go-redis": (f"{built}/writer",),
        "valkey-glide": (sys.executable, f"{WRITERS}/valkey_glide.py"),
        "redis-rs": (f"{built}/rust/debug/writer",),
    }
    rows = [Row(name, mode, command) for name, command in commands.items() for mode in MODES]
    return [row for row in rows if (row.library, row.mode) not in ABSENT]


class Trial:
    """One fault of new servers, under all writers at once."""

    def __init__(self, servers: Servers, patience: float) -> None:
        self._servers = servers
        self._patience = patience
        self._writers: dict[Row, Writer] = {}
        self._stuck: set[Row] = set()

    def run(self, rows: list[Row], fault: str) -> dict[Row, Cell]:
        with closing(self._servers), ExitStack() as running:
            self._servers.create()
            leader, tags = self._servers.leader(), list(self._servers.tags())
            # Each client knows all nodes, and the first in its list is the first to go.
            nodes = sorted(self._servers.nodes, key=lambda node: node != leader)
            for row in rows:
                running.callback(self._start_writer(row, nodes, tags).stop)
            self._await_writes(rows)
            for writer in self._writers.values():
                writer.restart_clock()
            if fault == "kill":
                self._kill(leader, tags)
            else:
                self._restart(nodes)
            self._await_writes(rows)
            running.close()
            return {row: self._judge(row) for row in rows}

    def _start_writer(self, row: Row, nodes: list[int], tags: list[str]) -> Writer:
        known = nodes[:1] if row.mode == "address" else nodes
        ports = [str(self._servers.port(node, row.mode)) for node in known]
        log = self._servers.folder / f"{row.library}-{row.mode}.log"
        self._writers[row] = Writer(
            [*row.command, row.mode.removesuffix("-port"), *ports], tags, log
        )
        return self._writers[row]

    def _kill(self, leader: int, tags: list[str]) -> None:
        """The node stays dead until all clients that know other nodes have written again."""
        assert leader == self._servers.leader(), "the master has changed before the fault"
        assert leader in map(self._servers.tags().get, tags), "the master leads none of the keys"
        self._servers.stop(leader, kill=True)
        self._await_writes(row for row in self._writers if row.mode != "address")
        for row, writer in self._writers.items():
            if row.mode == "address":
                writer.restart_clock()
        self._servers.start(leader)

    def _restart(self, nodes: list[int]) -> None:
        for node in nodes:
            self._servers.stop(node, kill=False)
            self._servers.start(node)

    def _await_writes(self, rows: Iterable[Row]) -> None:
        writers = {row: self._writers[row] for row in rows if row not in self._stuck}
        for writer in writers.values():
            writer.begin_round()
        end = time.monotonic() + self._patience
        while any(it.is_busy() for it in writers.values()) and time.monotonic() < end:
            time.sleep(0.1)
        for row, writer in writers.items():
            if not writer.has_finished_round():
                self._stuck.add(row)
                row.report(writer.last_error)

    def _judge(self, row: Row) -> Cell:
        writer = self._writers[row]
        if not (keys := writer.acknowledged):
            return Cell(writer.version, "**never writes**")
        failures = []
        if lost := len(keys) - self._servers.count_existing(keys):
            failures.append(f"loses {lost}")
        if row in self._stuck:
            failures.append("stuck")
        for verdict, number in writer.judge.counts.items():
            failures.append(f"{number} {verdict}")
            row.report(f"the first {verdict} answer is {writer.judge.examples[verdict]}")
        if failures:
            return Cell(writer.version, f"**{', '.join(failures)}**")
        return Cell(writer.version, f"{writer.longest_pause:.1f} s", passes=True)


def run_column(
    options: argparse.Namespace, rows: list[Row], size: int, fault: str
) -> dict[Row, Cell]:
    kinds: list[type[Servers]] = [RedisServer, RedisSentinel, RedisCluster]
    cells: dict[Row, Cell] = {}
    for kind in kinds if options.redis else [Driftless]:
        if not (served := [row for row in rows if row.mode in kind.modes]):
            continue
        folder = Path(tempfile.mkdtemp(prefix="driftless-clients-"))
        servers = kind(options.redis or options.driftless, size, options.first_port, folder)
        cells |= Trial(servers, options.patience).run(served, fault)
        if options.keep_logs or not all(cells[row].passes for row in served):
            print(f"  the logs are in {folder}", file=sys.stderr)
        else:
            shutil.rmtree(folder)
    return cells


def show(rows: list[Row], columns: dict[str, dict[Row, Cell]]) -> None:
    print("| library | mode |", " | ".join(columns), "|")
    print("|---|---|" + "---|" * len(columns))
    for row in rows:
        cells = [column[row] for column in columns.values()]
        library = f"{row.library} {max(cell.version for cell in cells)}"
        print("|", " | ".join([library, MODES[row.mode], *(cell.text for cell in cells)]), "|")


def program(name: str) -> str:
    if not (path := shutil.which(name)):
        raise argparse.ArgumentTypeError(f"there is no program {name}")
    return str(Path(path).absolute())


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser("tests/ordinary_clients.sh --table", description=__doc__)
    option = parser.add_argument
    # The script passes these three.
    option("driftless", type=program, help=argparse.SUPPRESS)
    option("built", type=Path, help=argparse.SUPPRESS)
    option("first_port", type=int, help=argparse.SUPPRESS)
    libraries = sorted({row.library for row in all_rows(Path())})
    option("--libraries", nargs="+", choices=libraries, default=libraries)
    option("--modes", nargs="+", choices=MODES, default=MODES)
    option("--nodes", nargs="+", type=int, choices=[3, 5], default=[3, 5])
    option("--faults", nargs="+", choices=FAULTS, default=FAULTS)
    option("--patience", type=float, default=90, help="seconds until a client counts as stuck")
    option("--redis", type=program, help="a redis-server to test instead, with redis-cli beside it")
    option("--keep-logs", action="store_true", help="even if all cells pass")
    return parser.parse_args()


def main(options: argparse.Namespace) -> None:
    rows = all_rows(options.built)
    rows = [row for row in rows if row.library in options.libraries and row.mode in options.modes]
    if not rows:
        sys.exit("this library has no such mode")
    columns = {}
    for size in options.nodes:
        for fault in options.faults:
            heading = f"{size} nodes, {FAULTS[fault]}"
            print(heading, file=sys.stderr)
            columns[heading] = run_column(options, rows, size, fault)
    show(rows, columns)
    if failed := sum(not cell.passes for column in columns.values() for cell in column.values()):
        sys.exit(f"failed cells: {failed} of {len(rows) * len(columns)}")


if __name__ == "__main__":
    main(parse_options())
