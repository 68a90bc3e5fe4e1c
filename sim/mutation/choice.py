"""Chooses the mutants to play: a sample, or those of an earlier output."""

import hashlib
import re
import subprocess
import sys
from collections import Counter
from collections.abc import Iterable
from itertools import chain, zip_longest
from pathlib import Path

from .mistakes import OMISSIONS, SOURCES, Mutant, possible
from .table import ROOT

PARTS = ["raft", "replica", "engine", "command", "eventual", "crdt", "scripts", "json", "search"]
# The files of the five protocols. Of these, only conditions are mutated.
PROTOCOLS = {
    "elections": r"raft/(election|vote|slow_disks|transfer|handover_grace)\.rs",
    "replication": r"raft/(lead|commit|follow|append|progress|resend|membership)\.rs",
    "reads": r"raft/lease\.rs|replica/read/(lease_length|reads|freshness|unapplied)\.rs",
    "expiry": r"time\.rs|replica/(clock|memory/expiry)\.rs",
    "gossip": r"swim/(probe|suspicion|refute|indirect|gossip|view|member|anti_entropy)\.rs",
    "anti-entropy": r"eventual/(rounds|comparison)\.rs|crdt/compare\.rs",
}


def sample(places: range, seed: int, *, of_protocols: bool, since: str | None) -> list[Mutant]:
    """Takes from the parts in turn, because `command` alone has more code than most others."""
    found = shuffled([it for it in possible() if not of_protocols or protocol_of(it)], seed)
    if since:
        lines = changed_lines(since)
        parts = [[it for it in found if (it.path, it.line) in lines]]
    elif of_protocols:
        parts = [[it for it in found if protocol_of(it) == name] for name in PROTOCOLS]
    else:
        parts = [[it for it in found if part_of(it) == name] for name in PARTS]
    kinds = {kind: in_turn([it for it in part if it.omits() == kind] for part in parts) for kind in [*OMISSIONS, None]}
    omissions, others = in_turn(kinds[it] for it in OMISSIONS), kinds[None]
    chosen = list[Mutant]()
    # Two of three real mistakes are omissions.
    for mutant in in_turn([omissions[::2], omissions[1::2], others])[places.start :]:
        if len(chosen) < len(places) and not any(map(mutant.overlaps, chosen)):
            chosen.append(mutant)
    if not chosen:
        sys.exit("these lines have no mutant")
    print(f"{len(omissions) + len(others)} mutants are possible, and {len(omissions)} of them omit something")
    return chosen


def again(report: str) -> list[Mutant]:
    """The mutants of an earlier report. Each is the nearest one with its description."""
    found, chosen = possible(), list[Mutant]()
    listed = re.findall(r"^(?:caught|SURVIVES) \d+ (\S+):(\d+): (.*) \(.*\)$", report, re.MULTILINE)
    for path, line, what in listed:
        alike = (it for it in found if (it.what, str(it.path)) == (what, path))
        nearest = min(alike, key=lambda it: abs(it.line - int(line)), default=None)
        if nearest and not any(map(nearest.overlaps, chosen)):
            chosen.append(nearest)
        else:
            print(f"gone {path}:{line}: {what}")
    if not chosen:
        sys.exit("the report names no mutant of this core")
    return chosen


def shuffled(mutants: list[Mutant], seed: int) -> list[Mutant]:
    """A hash of each description gives the order, so a change elsewhere in the core keeps the sample."""
    repeats = Counter[str]()

    def rank(mutant: Mutant) -> bytes:
        name = f"{seed} {mutant.path} {mutant.what}"
        repeats[name] += 1
        return hashlib.sha256(f"{name} {repeats[name]}".encode()).digest()

    return sorted(mutants, key=rank)


def in_turn(lists: Iterable[list[Mutant]]) -> list[Mutant]:
    return [it for it in chain.from_iterable(zip_longest(*lists)) if it]


def part_of(mutant: Mutant) -> str:
    """Its crate, or else its module of the core."""
    _, folder, module, *_ = mutant.path.parts
    if folder != "src":
        return folder
    return "scripts" if re.search("script|envelope", str(mutant.path)) else module


def protocol_of(mutant: Mutant) -> str | None:
    """The protocol that it belongs to, if it changes a condition of one."""
    if not re.match(r"(==|!=|[<>]=?|&&|\|\||no !) in |guard |omits (guard|term) ", mutant.what):
        return None
    names = (it for it, files in PROTOCOLS.items() if re.fullmatch(f"core/src/({files})", str(mutant.path)))
    return next(names, None)


def changed_lines(commit: str) -> set[tuple[Path, int]]:
    """The lines of the core that are new or changed since a commit, committed or not."""
    command = ["git", "diff", "--unified=0", "--find-renames", "--no-prefix", commit, "--", *map(str, SOURCES)]
    done = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode:
        sys.exit(f"git cannot compare the core with `{commit}`")
    lines, path = set[tuple[Path, int]](), Path()
    for name, first, count in re.findall(r"^\+\+\+ (.+)|^@@ \S+ \+(\d+),?(\d*)", done.stdout, re.MULTILINE):
        if name:
            path = Path(name)
        else:
            lines.update((path, int(first) + at) for at in range(int(count or 1)))
    return lines
