"""Plays the simulator without a mutant, and then with each one in the runs that meet it."""

import os
import re
import resource
import subprocess
import sys
from collections import Counter
from concurrent.futures import Executor
from dataclasses import dataclass

from .mutated import SIMULATOR
from .table import ROOT

# The seeds of each small world. They take a few CPU seconds.
SMALL_WORLDS = {"raft": 8_000, "gossip": 1_000, "expiry": 300, "repair": 300}
STARTS = 500
# There is one story of unfair disks for this many seeds.
SEEDS_PER_STORY = 3
# A mutant may loop or allocate for ever. A seed takes a fraction of these.
MOST_SECONDS, MOST_BYTES = 20, 4 << 30
# By the command of the simulator, in the order of a hunt.
FINDERS = {"small": "small world", "starts": "small world", "run": "seed", "unfair-disks": "story", "replay": "scenario"}


@dataclass(frozen=True)
class Run:
    """`met` has the mutants that would have made a difference, each with the logarithm of how often."""

    failure: str | None
    hash: list[str]
    met: Counter[int]


def first_pass(pool: Executor, seeds: int, *, with_scenarios: bool) -> dict[str, Run]:
    """The runs that pass without a mutant, by their arguments."""
    runs = [f"small {world} --seeds 0..{count} --brief --jobs 1" for world, count in SMALL_WORLDS.items()]
    runs += [f"starts --seeds 0..{STARTS}"]
    runs += [f"run --seed {seed}" for seed in range(seeds)]
    runs += [f"unfair-disks --seeds {seed}..{seed + 1} --jobs 1" for seed in range(seeds // SEEDS_PER_STORY)]
    if with_scenarios:
        scenarios = (it.relative_to(ROOT) for it in sorted(ROOT.glob("scenarios/**/*.scn")))
        runs += [f"replay {it}" for it in scenarios if it.parts[1] != "planted"]
    plain = dict(zip(runs, pool.map(play, runs), strict=True))
    # A rare seed may break a bound.
    failed = [f"`{name}` fails without a mutant: {run.failure}" for name, run in plain.items() if run.failure]
    if len(failed) > 1 + seeds // 500:
        sys.exit("\n".join(failed))
    for line in failed:
        print(line)
    return {name: run for name, run in plain.items() if not run.failure}


def hunt(number: int, plain: dict[str, Run], tries: int) -> tuple[str, str]:
    """What becomes of a mutant, and the details. The runs that meet it most often come first."""
    met = sorted((it for it in plain if number in plain[it].met), key=lambda it: -plain[it].met[number])
    runs = {finder: [it for it in met if finder_of(it) == finder] for finder in FINDERS.values()}
    played = [it for of_finder in runs.values() for it in of_finder[:tries]]
    changed = 0
    for count, arguments in enumerate(played, 1):
        run = play(arguments, number)
        if run.failure:
            return f"caught by a {finder_of(arguments)}", f"{run.failure} in {arguments}, try {count}"
        changed += run.hash != plain[arguments].hash
    fate = "change runs unnoticed" if changed else "change no run" if met else "are never met"
    where = ", ".join(f"{finder} {len(of_finder)}" for finder, of_finder in runs.items() if of_finder)
    return fate, f"met in {len(met)} runs: {where}; changes {changed} of {len(played)}" if met else "never met"


def finder_of(arguments: str) -> str:
    return FINDERS[arguments.split()[0]]


def play(arguments: str, mutant: int | None = None) -> Run:
    command = [str(SIMULATOR), *arguments.split()]
    environment, pipe = os.environ | {"MUTANT": str(mutant)}, subprocess.PIPE
    with subprocess.Popen(command, cwd=ROOT, env=environment, stdout=pipe, stderr=pipe) as process:
        resource.prlimit(process.pid, resource.RLIMIT_CPU, (MOST_SECONDS, MOST_SECONDS))
        resource.prlimit(process.pid, resource.RLIMIT_DATA, (MOST_BYTES, MOST_BYTES))
        said = b"".join(process.communicate()).decode(errors="replace")
    checkers = re.findall(r"^(?:VIOLATION|FAILED)(?: in seed \d+:)? (line \d+|\w+)", said, re.MULTILINE)
    met = Counter(map(int, re.findall(r"^mutant (\d+)$", said, re.MULTILINE)))
    return Run([*checkers, "no end"][0] if process.returncode else None, re.findall(r"hash (\w{16})", said), met)
