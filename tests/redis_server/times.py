"""Measures the time from the start to the first PONG, and that of a SET by a single client."""

import shlex
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from contextlib import suppress

from server import run

LINES = ["", "--appendonly yes --appendfsync always", "--appendonly yes --appendfsync everysec"]
LINES += ["--save ''"]
STARTS = 15
WRITES = 500
ADDRESS = ("127.0.0.1", 6379)


def first_pong(process: subprocess.Popen[bytes]) -> None:
    while process.poll() is None:
        with suppress(OSError), socket.create_connection(ADDRESS) as client:
            client.sendall(b"PING\r\n")
            if client.recv(100) == b"+PONG\r\n":
                return
        time.sleep(0.0005)
    raise RuntimeError("the server has ended")


def seconds_of_write(client: socket.socket) -> float:
    begun = time.monotonic()
    client.sendall(b"SET key value\r\n")
    assert client.recv(100) == b"+OK\r\n"
    return time.monotonic() - begun


def measure(program: str, line: str) -> tuple[float, float]:
    """The seconds of a start in an empty directory, and those of the median write."""
    with tempfile.TemporaryDirectory() as folder:
        begun = time.monotonic()
        words = [program, *shlex.split(line)]
        with subprocess.Popen(words, cwd=folder, stdout=subprocess.DEVNULL) as process:
            try:
                first_pong(process)
                start = time.monotonic() - begun
                with socket.create_connection(ADDRESS) as client:
                    return start, statistics.median(seconds_of_write(client) for _ in range(WRITES))
            finally:
                process.kill()


if __name__ == "__main__":
    run("ip link set lo up")
    for line in LINES:
        for name, program in zip(["Redis", "Driftless"], sys.argv[1:], strict=True):
            tries = [measure(program, line) for _ in range(STARTS)]
            start, write = map(statistics.median, zip(*tries, strict=True))
            print(f"{name} `{line}`: first PONG {start * 1e3:.0f} ms, SET {write * 1e6:.0f} µs")
