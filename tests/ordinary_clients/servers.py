"""What the libraries of table.py write to: a Driftless cluster, or a deployment of Redis."""

import json
import socket
import subprocess
from abc import ABC, abstractmethod
from collections.abc import Mapping
from contextlib import closing, suppress
from http.client import HTTPConnection
from itertools import count
from pathlib import Path
from types import MappingProxyType
from typing import Any

import redis
from redis.backoff import NoBackoff
from redis.crc import key_slot
from redis.retry import Retry

from nodes import HOST, until

# After this time, Redis takes a silent node for dead. Its defaults are 15 and 30 s.
REDIS_TIMEOUT_MS = 3000


def ask(port: int, *words: str | int) -> Any:
    """The reply of a server, or None if it has none yet."""
    try:
        with redis.Redis(HOST, port, decode_responses=True, retry=Retry(NoBackoff(), 0)) as client:
            return client.execute_command(*words)
    except (redis.ConnectionError, redis.TimeoutError):
        return None


def listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((HOST, port)) == 0


class Servers(ABC):
    """Nodes, which are numbered from 0."""

    # For each mode that they serve, the distance of its ports from the ordinary ones.
    modes: Mapping[str, int]

    def __init__(self, program: str, size: int, first_port: int, folder: Path) -> None:
        self.program = program
        self.nodes = range(self.node_count(size))
        self.first_port = first_port
        self.folder = folder
        self._processes: dict[int, list[subprocess.Popen[bytes]]] = {it: [] for it in self.nodes}

    def node_count(self, size: int) -> int:
        return size

    def create(self) -> None:
        """Starts all nodes, and waits until one may fail."""
        for node in self.nodes:
            self._launch(node)
        self._introduce()
        until("the nodes have settled", self._has_settled)

    def start(self, node: int) -> None:
        """Starts a node again, and waits until another may stop."""
        self._launch(node)
        until("the nodes have settled", self._has_settled)

    def stop(self, node: int, kill: bool) -> None:
        """Sends SIGKILL or SIGTERM, and waits for the end."""
        while self._processes[node]:
            with self._processes[node].pop() as process:
                (process.kill if kill else process.terminate)()

    def close(self) -> None:
        for node in self.nodes:
            self.stop(node, kill=True)

    def port(self, node: int, mode: str | None = None) -> int:
        return self.first_port + node + (self.modes[mode] if mode else 0)

    def leader(self) -> int:
        """The master that all Sentinels name, or else the first node."""
        if "sentinel" not in self.modes:
            return 0

        def agreed() -> Any:
            question = "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"
            first, *others = (ask(self.port(it, "sentinel"), *question) for it in self.nodes)
            return all(other == first for other in others) and first

        return int(until("all Sentinels name one master", agreed)[1]) - self.first_port

    def tags(self) -> dict[str, int]:
        """A hash tag for each range of slots, with the node that leads it."""
        if "cluster" not in self.modes:
            return {"0": self.leader()}
        port, tags = self.port(0, "cluster"), {}
        for first, last, master, *_ in ask(port, "CLUSTER", "SLOTS"):
            tag = next(it for it in count() if first <= key_slot(b"%d" % it) <= last)
            tags[str(tag)] = master[1] - port
        return tags

    def count_existing(self, keys: list[str]) -> int:
        return int(ask(self.port(self.leader()), "EXISTS", *keys))

    @abstractmethod
    def _launch(self, node: int) -> None:
        """Spawns the processes of a node."""

    def _introduce(self) -> None:
        """Tells new nodes of each other, unless their settings do."""

    @abstractmethod
    def _has_settled(self) -> bool: ...

    def _home(self, port: int) -> Path:
        (home := self.folder / str(port)).mkdir(exist_ok=True)
        return home

    def _spawn(self, node: int, port: int, arguments: list[str]) -> None:
        assert not listens(port), f"port {port} is taken"
        home = self._home(port)
        with (home / "log").open("a") as log:
            process = subprocess.Popen([self.program, *arguments], cwd=home, stdout=log, stderr=log)
        self._processes[node].append(process)
        until("the server listens", lambda: process.poll() is not None or listens(port))
        assert process.poll() is None, f"the server has ended: see {log.name}"


class Driftless(Servers):
    """All settings but the ports have their defaults."""

    modes = MappingProxyType(
        {"address": 0, "sentinel": 0, "sentinel-port": 10, "cluster": 20, "cluster-replicas": 20}
    )
    HTTP, GOSSIP = 30, 40

    def create(self) -> None:
        super().create()
        until("the preferred nodes lead", self._is_balanced)

    def _launch(self, node: int) -> None:
        flags = {
            "node-num": node + 1,
            "total-nodes": len(self.nodes),
            "peers": ",".join(f"{HOST}:{self.port(it) + self.GOSSIP}" for it in self.nodes),
            "port": self.port(node),
            "sentinel-port": self.port(node, "sentinel-port"),
            "cluster-port": self.port(node, "cluster"),
            "http-port": self.port(node) + self.HTTP,
            "gossip-port": self.port(node) + self.GOSSIP,
            "lines-port": 0,
            "grpc-port": 0,
        }
        self._spawn(node, self.port(node), ["serve", *(f"--{it}={flags[it]}" for it in flags)])

    def _has_settled(self) -> bool:
        return all(self._get(node, "/health/caught-up") for node in self.nodes)

    def _is_balanced(self) -> bool:
        ring = self._get(0, "/ring/status")
        return bool(ring) and all(it["leader"] == it["replicas"][0] for it in ring["partitions"])

    def _get(self, node: int, path: str) -> Any:
        """The JSON of a successful response, or else None."""
        http = HTTPConnection(HOST, self.port(node) + self.HTTP, timeout=5)
        with closing(http), suppress(OSError):
            http.request("GET", path)
            if (response := http.getresponse()).status == 200:
                return json.load(response)
        return None


class Redis(Servers):
    """Each node runs one process for each of its configuration files."""

    def _configurations(self, node: int) -> dict[int, list[str]]:
        """The lines of each file, by port."""
        return {self.port(node): ["appendonly yes", "repl-diskless-sync-delay 0"]}

    def _launch(self, node: int) -> None:
        for port, lines in self._configurations(node).items():
            # Sentinel keeps its state in these files.
            if not (file := self._home(port) / "conf").exists():
                file.write_text("\n".join([f"bind {HOST}", f"port {port}", *lines, ""]))
            self._spawn(node, port, ["conf"] if port == self.port(node) else ["conf", "--sentinel"])

    def _has_settled(self) -> bool:
        infos = [ask(self.port(node), "INFO") for node in self.nodes]
        linked = [it for it in infos if it and it.get("master_link_status") == "up"]
        return len(linked) == self._replica_count()

    def _replica_count(self) -> int:
        return len(self.nodes) - 1


class RedisServer(Redis):
    """A single server, since a master would return from a failover as a read-only replica."""

    modes = MappingProxyType({"address": 0})

    def node_count(self, size: int) -> int:
        return 1


class RedisSentinel(Redis):
    """A master and its replicas. Each has a Sentinel, which stops with it."""

    modes = MappingProxyType({"sentinel": 10, "sentinel-port": 10})

    def _configurations(self, node: int) -> dict[int, list[str]]:
        files = super()._configurations(node)
        if node > 0:
            files[self.port(node)].append(f"replicaof {HOST} {self.first_port}")
        files[self.port(node, "sentinel")] = [
            f"sentinel monitor mymaster {HOST} {self.first_port} {len(self.nodes) // 2 + 1}",
            f"sentinel down-after-milliseconds mymaster {REDIS_TIMEOUT_MS}",
            f"sentinel failover-timeout mymaster {3 * REDIS_TIMEOUT_MS}",
        ]
        return files

    def _has_settled(self) -> bool:
        views = (ask(self.port(node, "sentinel"), "INFO")["master0"] for node in self.nodes)
        know_all = all(it["sentinels"] == it["slaves"] + 1 == len(self.nodes) for it in views)
        return know_all and super()._has_settled()


class RedisCluster(Redis):
    """As many masters as the size says, since only masters vote, and a replica of each."""

    modes = MappingProxyType({"cluster": 0, "cluster-replicas": 0})

    def node_count(self, size: int) -> int:
        return 2 * size

    def count_existing(self, keys: list[str]) -> int:
        with redis.RedisCluster(HOST, self.first_port) as client:
            return int(client.exists(*keys))

    def _configurations(self, node: int) -> dict[int, list[str]]:
        files = super()._configurations(node)
        files[self.port(node)] += [
            "cluster-enabled yes",
            f"cluster-node-timeout {REDIS_TIMEOUT_MS}",
        ]
        return files

    def _introduce(self) -> None:
        command = [str(Path(self.program).with_name("redis-cli")), "--cluster", "create"]
        command += [f"{HOST}:{self.port(node)}" for node in self.nodes]
        command += ["--cluster-replicas", "1", "--cluster-yes"]
        subprocess.run(command, check=True, stdout=subprocess.DEVNULL)

    def _has_settled(self) -> bool:
        states = (ask(self.port(node), "CLUSTER", "INFO") for node in self.nodes)
        return all("cluster_state:ok" in str(it) for it in states) and super()._has_settled()

    def _replica_count(self) -> int:
        return len(self.nodes) // 2
