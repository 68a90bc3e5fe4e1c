"""Builds one simulator that has all chosen mutants. The variable MUTANT switches one on."""

import json
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from .mistakes import NUMBER, SOURCES, SWITCH, Mutant
from .table import ROOT

COPY = ROOT / "target/mutants"
SIMULATOR = COPY / "target/release/driftless-sim"
CHECK = ["check", "--package=driftless-core", "--features=simulation", "--message-format=json"]
BUILD = ["build", "--package=driftless-sim", "--release"]


def build(candidates: list[Mutant], wanted: int) -> list[Mutant]:
    """Builds with the first candidates that compile, and returns those. Their places are their numbers."""
    while rejected := unviable(candidates):
        for mutant in rejected:
            print(f"does not compile: {mutant}", file=sys.stderr)
        candidates = [it for it in candidates if it not in rejected]
    write_copy(candidates[:wanted])
    print(f"building {SIMULATOR}, which takes a few minutes", file=sys.stderr)
    done = cargo(BUILD)
    if done.returncode:
        sys.exit(done.stderr)
    return candidates[:wanted]


def unviable(mutants: list[Mutant]) -> list[Mutant]:
    """Those that one round of `cargo check` rejects."""
    places = write_copy(mutants)
    done = cargo(CHECK)
    messages = (json.loads(line).get("message", {}) for line in done.stdout.splitlines())
    errors = [it for it in messages if it.get("level") == "error"]
    blamed = set[Mutant]()
    for error in errors:
        # An error of a move or a type may lie outside the code of the mutant that causes it.
        distances = {
            (max(place.start - span["byte_start"], span["byte_start"] - place.stop, 0), number)
            for span in spans_of(error)
            for number, place in places.items()
            if span["file_name"] == str(mutants[number].path)
        }
        if distances:
            blamed.add(mutants[min(distances)[1]])
    if done.returncode and not blamed:
        sys.exit("".join(error["rendered"] for error in errors) or done.stderr)
    return [it for it in mutants if it in blamed]


def spans_of(message: dict[str, Any]) -> Iterator[dict[str, Any]]:
    yield from message["spans"]
    for child in message["children"]:
        yield from spans_of(child)


def write_copy(mutants: list[Mutant]) -> dict[int, range]:
    """Returns the bytes that each mutant has in its file of the copy."""
    edited, places = dict[Path, bytes](), dict[int, range]()
    for path in {it.path for it in mutants}:
        source, out, done = (ROOT / path).read_bytes(), b"", 0
        for number, it in sorted(enumerate(mutants), key=lambda pair: pair[1].start):
            if it.path == path:
                out += source[done : it.start]
                code = it.code.replace(NUMBER, str(number)).encode()
                places[number] = range(len(out), len(out) + len(code))
                out, done = out + code, it.end
        edited[path] = out + source[done:]
    for root in (it / "lib.rs" for it in SOURCES):
        edited[root] = edited.get(root, (ROOT / root).read_bytes()) + SWITCH.encode()

    def write(source: str, copy: str) -> None:
        """Leaves an unchanged file alone, so that cargo does not build it again."""
        content = edited.get(Path(source).relative_to(ROOT)) or Path(source).read_bytes()
        if not Path(copy).exists() or Path(copy).read_bytes() != content:
            Path(copy).write_bytes(content)

    shutil.copytree(ROOT, COPY, ignore=shutil.ignore_patterns("target", ".git"), copy_function=write, dirs_exist_ok=True)
    return places


def cargo(arguments: list[str]) -> subprocess.CompletedProcess[str]:
    """Keeps its output, because the code of mutants causes many warnings."""
    command = ["cargo", *arguments, "--quiet", "--locked", f"--target-dir={COPY / 'target'}"]
    return subprocess.run(command, cwd=COPY, capture_output=True, text=True, check=False)
