"""A cluster as `driftless init` makes it, with TLS and the user `app`, on loopback addresses."""

import random
import shlex
import subprocess
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from redis import Redis, RedisError

from common import until


def variables(file: Path) -> dict[str, str]:
    return dict(word.split("=", 1) for word in shlex.split(file.read_text(), comments=True))


class Cluster:
    def __init__(self, program: Path, folder: Path, nodes: int) -> None:
        network = random.randrange(256)
        self.hosts = [f"127.96.{network}.{number + 1}" for number in range(nodes)]
        # The other ports of a node move along with this one.
        self.port = random.randrange(6000, 8000)
        self._program = program
        self._folder = folder
        self._processes: dict[str, subprocess.Popen[bytes]] = {}

    def found(self, partitions: int) -> None:
        self._run("init", *self.hosts, f"--first-port={self.port}", f"--partitions={partitions}")
        for host in self.hosts:
            self._launch(host)
        self._run("init", "--found")
        self._await_health()

    def url(self, host: str) -> str:
        """The URL for applications, with a node in place of the load balancer."""
        url = urlsplit(variables(self._folder / "cluster/application.env")["REDIS_PY_URL"])
        login = f"{url.username}:{url.password}"
        return url._replace(netloc=f"{login}@{host}:{self.port}").geturl()

    def leader(self) -> str:
        """The running host that leads the most partitions."""
        return max(self._processes, key=lambda host: self._info(host)["driftless_partitions_led"])

    def kill(self, host: str) -> None:
        with self._processes.pop(host) as process:
            process.kill()

    def restart(self, *hosts: str) -> None:
        for host in hosts:
            self._launch(host)
        self._await_health()

    def close(self) -> None:
        for host in list(self._processes):
            self.kill(host)

    def _launch(self, host: str) -> None:
        files = self._folder / "cluster" / host
        settings = variables(files / "driftless.env") | {
            "DATA_DIR": f"data/{host}",
            "DRIFTLESS_BACKUP_DIR": f"backups/{host}",
            "DRIFTLESS_TLS_KEY": f"{files}/node.key",
            "DRIFTLESS_TLS_CERT": f"{files}/node.pem",
            "DRIFTLESS_TLS_CA": f"{files}/ca.pem",
        }
        with (self._folder / f"{host}.log").open("a") as log:
            self._processes[host] = subprocess.Popen(
                [self._program, "serve"], cwd=self._folder, env=settings, stdout=log, stderr=log
            )

    def _info(self, host: str) -> dict[str, Any]:
        with Redis.from_url(self.url(host)) as client:
            return dict(client.info())

    def _await_health(self) -> None:
        def serves(host: str) -> bool:
            assert self._processes[host].poll() is None, f"the node at {host} has ended"
            try:
                with Redis.from_url(self.url(host)) as client:
                    client.dbsize()
                    return True
            except RedisError:
                return False

        until("all nodes serve", lambda: all(map(serves, self.hosts)))

    def _run(self, *words: str) -> None:
        command = [str(self._program), *words]
        subprocess.run(command, cwd=self._folder, check=True, stdout=subprocess.DEVNULL)
