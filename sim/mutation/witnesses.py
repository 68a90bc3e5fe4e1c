"""Plays the witnesses of the planted bugs, and finds new seeds for those that miss their bug."""

import argparse
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from . import planted, reports, table
from .table import ROOT, Bug, Witness

# A bug may loop for ever. A witness takes about a second at most.
MOST_SECONDS = 300
# Seeds at this distance choose the same older nodes, with the same release.
SEED_PERIOD = 1_120
# The seeds of a small world, or of starts, cost this many times less than the others.
CHEAP_SEEDS = 500


@dataclass(frozen=True)
class Simulator:
    path: Path

    def run(self, arguments: str) -> subprocess.CompletedProcess[str]:
        command = [str(self.path), *arguments.split()]
        return subprocess.run(
            command, cwd=ROOT, capture_output=True, text=True, errors="replace", timeout=MOST_SECONDS, check=False
        )

    def finder(self, arguments: str) -> str | None:
        """The checker that fails a run. It is `expect` for a line of a scenario."""
        try:
            done = self.run(arguments + {"replay": " --story", "small": " --brief"}.get(arguments.split()[0], ""))
        except subprocess.TimeoutExpired:
            return "no end"
        if done.returncode == 0:
            return None
        found = re.search(r"^(?:VIOLATION|FAILED) (\w+)", done.stdout, re.MULTILINE)
        if not found:
            return f"the error `{done.stderr.strip()}`"
        return "expect" if found[1] == "line" else found[1]

    def objection(self, bug: Bug, witness: Witness) -> str | None:
        """Why a witness does not show its bug."""
        finder = self.finder(f"{witness.arguments} --bug {bug.name}")
        if finder != witness.checker:
            return f"{finder} fails it instead of {witness.checker}" if finder else "it passes"
        # `cargo test` plays each scenario with its own seed, and faster.
        if "--seed" in witness.arguments and (finder := self.finder(witness.arguments)):
            return f"{finder} fails it without the bug too"
        return None

    def other_seeds(self, bug: Bug, arguments: str, tries: int) -> Iterator[str]:
        """The same arguments with seeds that may show the bug."""
        world, _, seeds = arguments.partition(" --seed")
        if seeds.startswith("s "):
            first = 0
            while first < tries * CHEAP_SEEDS:
                brief = " --brief" if world.startswith("small") else ""
                said = self.run(f"{world} --seeds {first}..{tries * CHEAP_SEEDS}{brief} --bug {bug.name}").stdout
                if not (found := re.search(r"--seeds (\d+)\.\.(\d+)", said)):
                    return
                yield f"{world} {found[0]}"
                first = int(found[2])
        elif world.startswith("replay"):
            own = re.search(r"^cluster .*\bseed=(\d+)", (ROOT / world.split()[1]).read_text(), re.MULTILINE)
            yield world
            for step in range(1, tries):
                yield f"{world} --seed {(int(own[1]) if own else 0) + step * SEED_PERIOD}"
        else:
            yield from (f"{world} --seed {seed}" for seed in range(tries))

    def successor(self, bug: Bug, witness: Witness, *, tries: int) -> Witness | None:
        others = (Witness(witness.checker, it) for it in self.other_seeds(bug, witness.arguments, tries))
        return next((it for it in others if it != witness and not self.objection(bug, it)), None)


def main(command: str, words: list[str]) -> None:
    parser = argparse.ArgumentParser(prog=f"sim/mutants.py {command}", description=__doc__)
    parser.add_argument("names", nargs="*", metavar="NAME", help="only these bugs")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="processes at once")
    if command == "refresh":
        parser.add_argument("--tries", type=int, default=100, help="seeds for each witness")
    arguments = parser.parse_args(words)
    bugs = table.read()
    pairs = [(bug, witness) for bug in table.select(bugs, arguments.names) for witness in bug.witnesses]
    simulator = Simulator(planted.build(bugs))
    with ThreadPoolExecutor(arguments.jobs) as pool:
        objections = pool.map(lambda pair: simulator.objection(*pair), pairs)
        stale = {pair: why for pair, why in zip(pairs, objections, strict=True) if why}
        if command == "refresh":
            tried = list(stale)
            successors = pool.map(lambda pair: simulator.successor(*pair, tries=arguments.tries), tried)
            for (bug, witness), successor in zip(tried, successors, strict=True):
                if successor:
                    bug.replace_witness(witness, successor)
                    print(f"{bug.name}: now {successor}", flush=True)
                    del stale[bug, witness]
    for (bug, witness), why in stale.items():
        print(f"{bug.name}: {why}: sim/mutants.py play {witness.arguments} --bug {bug.name}")
    print(f"{len(pairs) - len(stale)} of {len(pairs)} witnesses show their bug")
    if stale and command == "check":
        names = " ".join(dict.fromkeys(bug.name for bug, _ in stale))
        sys.exit(f"A change of timing can do that. This looks for other seeds: sim/mutants.py refresh {names}")
    if stale:
        sys.exit("No other seed shows these bugs. A checker may have gone blind: see sim/CHECKERS.md.")
    if command == "check" and not arguments.names:
        reports.check(simulator.run)
