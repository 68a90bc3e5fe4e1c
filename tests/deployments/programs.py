"""Runs other programs, and waits for their effects."""

import socket
import subprocess
import time
from collections.abc import Callable, Mapping
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PACKAGING = ROOT / "node/packaging"
PATIENCE_S = 60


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


def until(what: str, attempt: Callable[[], object], patience_s: float = PATIENCE_S) -> None:
    """Repeats an attempt until it raises no error."""
    deadline = time.monotonic() + patience_s
    while True:
        try:
            attempt()
        except (Failure, OSError) as error:
            expect(time.monotonic() < deadline, f"waited in vain until {what}: {error}")
            time.sleep(0.1)
        else:
            return


def connect(address: str, port: int) -> socket.socket:
    return socket.create_connection((address, port), timeout=PATIENCE_S)
