"""An application that knows only the URL and the authority that `driftless init` has written."""

import socket
import ssl
import threading
import time
from pathlib import Path
from urllib.parse import urlsplit

from machines import Failure, expect

AUTHORITY = Path("cluster/ca.pem")
PATIENCE_S = 20


def trust() -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=AUTHORITY)
    # This is the default from Python 3.13 on.
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    return context


class Client:
    """A connection through HAProxy. Replies are their lines, without the lengths."""

    def __init__(self) -> None:
        _, text = Path("cluster/application.env").read_text().split("REDIS_URL=")
        url = urlsplit(text.strip())
        plain = socket.create_connection((url.hostname, url.port or 0), timeout=PATIENCE_S)
        self.stream = trust().wrap_socket(plain, server_hostname=url.hostname).makefile("rwb")
        self.call("AUTH", url.username or "", url.password or "")

    def call(self, *words: str) -> list[str]:
        self.send(*words)
        return self.receive()

    def send(self, *words: str) -> None:
        items = "".join(f"${len(word)}\r\n{word}\r\n" for word in words)
        self.stream.write(f"*{len(words)}\r\n{items}".encode())
        self.stream.flush()

    def receive(self) -> list[str]:
        line = self.stream.readline().decode().strip()
        expect(line and not line.startswith("-"), line or "the connection has closed")
        if line.startswith("*"):
            return [text for _ in range(int(line[1:])) for text in self.receive()]
        if line.startswith("$") and line != "$-1":
            return [self.stream.read(int(line[1:]) + 2).decode().strip()]
        return [line[1:]]


class Writer:
    """Adds numbers to a set, each one once, and connects again after an error."""

    def __init__(self) -> None:
        self.acknowledged: list[str] = []
        self.errors = 0
        self.longest_pause_s = 0.0
        self.is_stopping = False
        self.thread = threading.Thread(target=self.write, daemon=True)
        self.thread.start()

    def write(self) -> None:
        client, last = None, time.monotonic()
        while not self.is_stopping:
            number = str(len(self.acknowledged) + self.errors)
            try:
                client = client or Client()
                client.call("SADD", "written", number)
            except (Failure, OSError):
                client = None
                self.errors += 1
            else:
                self.longest_pause_s = max(self.longest_pause_s, time.monotonic() - last)
                last = time.monotonic()
                self.acknowledged.append(number)
            time.sleep(0.01)

    def stop(self) -> None:
        self.is_stopping = True
        self.thread.join()
