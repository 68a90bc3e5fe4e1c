"""Runs other programs, and waits for their effects."""

import socket
import subprocess
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import TypeVar

ROOT = Path(__file__).resolve().parents[2]
PACKAGING = ROOT / "node/packaging"
PATIENCE_S = 60

T = TypeVar("T")


class Failure(Exception):
    """A check or a program has failed."""


def expect(holds: object, problem: str) -> None:
    if not holds:
        raise Failure(problem)


def run(*words: str | Path, variables: Mapping[str, str] | None = None) -> str:
    """The standard output of a program that succeeds."""
    try:
        ended = subprocess.run(
            words, env=variables, capture_output=True, text=True, timeout=PATIENCE_S, check=False
        )
    except (OSError, subprocess.TimeoutExpired) as error:
        raise Failure(f"{words[0]}: {error}") from error
    expect(ended.returncode == 0, f"{words[0]} has failed:\n{ended.stdout}{ended.stderr}")
    return ended.stdout


def expect_refusal(attempt: Callable[[], object], words: str) -> None:
    """Fails unless the attempt fails with these words."""
    try:
        attempt()
    except Failure as refusal:
        expect(words in str(refusal), f"the refusal lacks {words!r}: {refusal}")
    else:
        raise Failure(f"there was no refusal with {words!r}")


def until(what: str, attempt: Callable[[], T], patience_s: float = PATIENCE_S) -> T:
    """Repeats an attempt until it raises no error, and returns its result."""
    deadline = time.monotonic() + patience_s
    while True:
        try:
            return attempt()
        except (Failure, OSError) as error:
            expect(time.monotonic() < deadline, f"waited in vain until {what}: {error}")
            time.sleep(0.1)


@contextmanager
def showing_logs(folder: Path) -> Iterator[None]:
    """A failure meanwhile gets the ends of the logs in a folder."""
    try:
        yield
    except (Failure, OSError) as error:
        logs = sorted(folder.glob("*.log"))
        ends = "".join(f"\n{path.name}:\n{path.read_text()[-2000:]}" for path in logs)
        raise Failure(f"{error}{ends}") from error


def connect(address: str, port: int) -> socket.socket:
    return socket.create_connection((address, port), timeout=PATIENCE_S)
