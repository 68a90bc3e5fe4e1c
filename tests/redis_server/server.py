"""One server, and the clients that observe it. Both need a network namespace of their own."""

import os
import shlex
import signal
import socket
import subprocess
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

PATIENCE = 30


def until(what: str, is_done: Callable[[], object]) -> None:
    end = time.monotonic() + PATIENCE
    while not is_done():
        if time.monotonic() > end:
            raise TimeoutError(what)
        time.sleep(0.005)


def run(line: str) -> str:
    return subprocess.run(shlex.split(line), check=True, capture_output=True, text=True).stdout


def sockets() -> list[str]:
    """All that listen in this network, such as `tcp 0.0.0.0:6379`."""
    rows = map(str.split, run("ss --no-header --listening --numeric --tcp --udp").splitlines())
    return sorted({f"{row[0]} {row[4]}" for row in rows})


class Stranger:
    """Another host, at 192.0.2.2. This one is 192.0.2.1."""

    def __init__(self) -> None:
        self.process = subprocess.Popen(
            ["unshare", "--net", "sh", "-c", "echo; exec cat"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        )
        assert self.process.stdout
        self.process.stdout.readline()
        self.enter = f"nsenter --net --target {self.process.pid}"
        run("ip link set lo up")
        run(f"ip link add wire type veth peer name wire netns {self.process.pid}")
        for enter, address in (("", "192.0.2.1"), (self.enter, "192.0.2.2")):
            run(f"{enter} ip address add {address}/24 dev wire")
            run(f"{enter} ip link set wire up")


class Server:
    """A process in `folder`, with a mock of systemd. It has started or failed on return."""

    def __init__(self, program: str, line: str, folder: Path) -> None:
        self.folder = folder
        self.systemd = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        (folder / "notify").unlink(missing_ok=True)
        self.systemd.bind(str(folder / "notify"))
        self.systemd.setblocking(False)
        (folder / "-").touch()
        with (folder / "-").open() as source, (folder / "output").open("w") as output:
            self.process = subprocess.Popen(
                [program, *shlex.split(line)],
                cwd=folder,
                env={"NOTIFY_SOCKET": str(folder / "notify")},
                stdin=source,
                stdout=output,
                stderr=output,
            )
        until("the server listens or fails", lambda: self.has_failed() or self.listens())

    def has_failed(self) -> bool:
        return bool(self.process.poll())

    def listens(self) -> bool:
        return bool(sockets()) or (self.folder / "sock").exists()

    def has_notified(self) -> bool:
        with suppress(BlockingIOError):
            while True:
                if b"READY=1" in self.systemd.recv(1000):
                    return True
        return False

    def pid_files(self) -> list[Path]:
        return sorted(self.folder.glob("*pid"))

    def stop(self) -> int:
        """Sends SIGTERM, and returns the exit code."""
        if self.process.poll() is None:
            self.process.terminate()
        else:
            for file in self.pid_files():
                os.kill(int(file.read_text()), signal.SIGTERM)
        until("the server ends", lambda: not self.listens() and not self.pid_files())
        self.systemd.close()
        return self.process.wait(PATIENCE)
