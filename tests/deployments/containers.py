"""Nodes as processes, with the variables and files that their containers would have.

Each node has a loopback address of its own, and so keeps the ports of the image. Three things in
its variables are translated: the address to bind, the host names of nodes, and mounted paths.
"""

import random
import re
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

from programs import PACKAGING, Failure, expect, run, showing_logs


@dataclass
class Container:
    """A node as Docker or Kubernetes would start it."""

    host_name: str
    address: str
    variables: dict[str, str]
    # The folder of this machine behind each mounted path.
    mounts: dict[str, Path]


def new_addresses(count: int) -> list[str]:
    """Loopback addresses that another run is unlikely to use."""
    network = f"127.{random.randint(1, 254)}.{random.randint(0, 255)}"
    return [f"{network}.{host + 1}" for host in range(count)]


def image_variables() -> dict[str, str]:
    dockerfile = (PACKAGING / "Dockerfile").read_text().replace("\\\n", " ")
    pairs = " ".join(re.findall(r"^ENV (.*)", dockerfile, re.MULTILINE)).split()
    return dict(pair.split("=", 1) for pair in pairs)


class Cluster:
    """The nodes of some containers in one network."""

    def __init__(self, program: Path, containers: Sequence[Container]) -> None:
        self.program = program
        self.containers = containers

    def check_settings(self) -> None:
        """Each node accepts its variables, and ignores none of them."""
        for container in self.containers:
            bind = {"DRIFTLESS_BIND": image_variables()["DRIFTLESS_BIND"]}
            checked = subprocess.run(
                [self.program, "serve", "--check"],
                env=self._variables(container) | bind,
                capture_output=True,
                text=True,
                check=False,
            )
            is_clean = checked.returncode == 0 and not checked.stderr
            expect(is_clean, f"{container.host_name}: {checked.stderr}")

    @contextmanager
    def running(self, logs: Path) -> Iterator[None]:
        """Runs all nodes. A failure meanwhile gets the ends of their logs."""
        self.check_settings()
        paths = [logs / f"{container.host_name}.log" for container in self.containers]
        with ExitStack() as stack:
            for container, path in zip(self.containers, paths, strict=True):
                node = stack.enter_context(self.start(container, path))
                stack.callback(node.kill)
            with showing_logs(logs):
                yield

    def start(self, container: Container, log_path: Path) -> subprocess.Popen[bytes]:
        with log_path.open("a") as log:
            variables = self._variables(container)
            return subprocess.Popen([self.program, "serve"], env=variables, stdout=log, stderr=log)

    def execute(self, container: Container, *words: str) -> str:
        """Runs the program as `docker exec` and `kubectl exec` do."""
        local = (self._path(container, word) for word in words)
        return run(self.program, *local, variables=self._variables(container))

    def _variables(self, container: Container) -> dict[str, str]:
        variables = image_variables() | container.variables | {"DRIFTLESS_BIND": container.address}
        peers = (peer.split(":") for peer in variables["PEERS"].split(","))
        variables["PEERS"] = ",".join(f"{self._resolve(host)}:{port}" for host, port in peers)
        variables["DRIFTLESS_ADVERTISE"] = self._resolve(variables["DRIFTLESS_ADVERTISE"])
        return {name: self._path(container, value) for name, value in variables.items()}

    def _resolve(self, host: str) -> str:
        for container in self.containers:
            if host in (container.host_name, container.address):
                return container.address
        raise Failure(f"no container has the name {host}")

    @staticmethod
    def _path(container: Container, text: str) -> str:
        if not text.startswith("/"):
            return text
        for mount, folder in container.mounts.items():
            if Path(text).is_relative_to(mount):
                return str(folder / Path(text).relative_to(mount))
        raise Failure(f"{container.host_name} has no volume for {text}")
