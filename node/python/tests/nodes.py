"""Real gateways and stores, run by the program in the variable BIN."""

import os
import socket
import subprocess
import time
from contextlib import ExitStack, suppress

import urllib3

from driftless import UnavailableError

GATEWAYS = ["gateway-1", "gateway-2", "gateway-3"]
STORES = ["kvstore-A", "kvstore-B", "kvstore-C"]
# Other programs take no ports at this loopback address, so a free one stays free.
HOST = f"127.{os.getpid() >> 8 & 255}.{os.getpid() & 255}.99"


def until(condition):
    deadline = time.monotonic() + 90
    while True:
        with suppress(UnavailableError, urllib3.exceptions.HTTPError):
            if condition():
                return
        assert time.monotonic() < deadline, "the state was not reached"
        time.sleep(0.05)


def free_ports(count):
    with ExitStack() as stack:
        servers = [stack.enter_context(socket.create_server((HOST, 0))) for _ in range(count)]
        return [server.getsockname()[1] for server in servers]


class Nodes:
    def __init__(self, folder):
        self.folder = folder
        self.processes = {}
        names = GATEWAYS + STORES
        ports = free_ports(2 * len(names))
        self.ports = dict(zip(names, ports[::2], strict=True))
        self.raft_ports = dict(zip(names, ports[1::2], strict=True))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for name in self.processes:
            self.kill(name)

    def start(self, name, *flags):
        ports = [f"--port={self.ports[name]}", f"--gossip-port={self.raft_ports[name]}"]
        closed = [f"--{protocol}-port=0" for protocol in ("cluster", "grpc", "lines", "http")]
        line = [os.environ["BIN"], "serve", f"--bind={HOST}", *ports, *closed, *flags]
        self.processes[name] = subprocess.Popen(line, cwd=self.folder, env={})

    def start_all(self):
        for name in GATEWAYS:
            peers = [f"{HOST}:{self.raft_ports[other]}" for other in GATEWAYS if other != name]
            self.start(name, "--gateway-id", name, "--peers", *peers)
        for name in STORES:
            self.start(name, "--node-id", name, "--gateway", self.address(GATEWAYS[0]))
        until(lambda: all(map(self.is_settled, self.processes)))

    def is_settled(self, name):
        ring = self.ask(name, "/ring/status")
        rows = ring.get("eventual", {}).get("partitions", [])
        holders = {node for row in rows for node in row["replicas"]}
        return holders == set(STORES) and ring["state"] == "settled" and ring["nodes_alive"] == 6

    def kill(self, name):
        self.processes[name].kill()
        self.processes[name].wait()

    def address(self, name):
        return f"{HOST}:{self.ports[name]}"

    def ask(self, name, path, body=None):
        url = f"http://{self.address(name)}{path}"
        return urllib3.request("POST" if body else "GET", url, json=body, timeout=60).json()
