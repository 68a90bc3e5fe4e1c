"""Failures, commands and waiting."""

import os
import subprocess
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path

WORK = Path(os.environ["WORK"])
HERE = Path(__file__).parent
PATIENCE_S = 90


class Failure(Exception):
    """A check or a command has failed."""


def expect(holds: object, problem: str) -> None:
    if not holds:
        raise Failure(problem)


def shell(script: str, prefix: Sequence[str] = ()) -> str:
    """Runs commands as root, outside of all machines by default. Returns all that they print."""
    # A pipe would stay open in the processes that the commands leave running.
    with tempfile.TemporaryFile("w+") as output:
        words = [*prefix, "sh", "-ec", script]
        status = subprocess.call(words, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        output.seek(0)
        printed = output.read()
    expect(status == 0, f"{script.strip()}\nhas failed:\n{printed}")
    return printed


def until(what: str, attempt: Callable[[], object]) -> None:
    """Repeats an attempt until it raises no error."""
    deadline = time.monotonic() + PATIENCE_S
    while True:
        try:
            attempt()
        except (Failure, OSError) as error:
            expect(time.monotonic() < deadline, f"waited in vain until {what}: {error}")
            time.sleep(0.2)
        else:
            return
