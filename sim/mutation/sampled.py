"""Measures the checkers: makes random small mistakes in the core, and lets the swarm look for each.

Two thirds of the mistakes leave out a statement, a guard or one term. The others replace an operator
or a result. One build of a copy holds all of them. A first pass notes the runs in which a mutant
makes a difference, so it is played only in those. The small worlds come first, then seeds of the
whole simulator, stories of unfair disks, and written scenarios. Only their expectations and the
checkers count there, not the snapshots of their traces.
"""

import argparse
import os
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from .choice import again, sample
from .hunt import first_pass, hunt
from .mutated import build

# Candidates beyond the wanted mutants, in place of those that do not compile.
SPARE_SHARE = 0.25


def main(epilog: str | None) -> None:
    arguments = parse(epilog)
    if arguments.again:
        candidates = again(arguments.again.read_text())
        mutants = build(candidates, len(candidates))
    else:
        count = arguments.mutants + int(arguments.mutants * SPARE_SHARE) + 2
        places = range(arguments.skip, arguments.skip + count)
        candidates = sample(places, arguments.sample, of_protocols=arguments.protocols, since=arguments.since)
        mutants = build(candidates, arguments.mutants)
    fates = Counter[str]()
    with ThreadPoolExecutor(arguments.jobs) as pool:
        plain = first_pass(pool, arguments.seeds, with_scenarios=not arguments.no_scenarios)
        hunts = pool.map(lambda number: hunt(number, plain, arguments.tries), range(len(mutants)))
        for number, (fate, how) in enumerate(hunts):
            fates[fate] += 1
            verdict = "caught" if fate.startswith("caught") else "SURVIVES"
            print(f"{verdict} {number} {mutants[number]} ({how})", flush=True)
    print(f"{len(mutants)} mutants:", ", ".join(f"{n} {fate}" for fate, n in fates.most_common()))


def parse(epilog: str | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__, epilog=epilog, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--mutants", type=int, default=100, help="mutants to play")
    parser.add_argument("--sample", type=int, default=1, help="the seed that chooses them")
    parser.add_argument("--skip", type=int, default=0, help="begin at this place of the sample")
    parser.add_argument("--protocols", action="store_true", help="only conditions of the protocols")
    parser.add_argument("--since", metavar="COMMIT", help="only lines that have changed since then")
    parser.add_argument("--again", type=Path, help="play those of this earlier output instead")
    parser.add_argument("--seeds", type=int, default=400, help="seeds of the swarm")
    parser.add_argument("--no-scenarios", action="store_true", help="play no written scenario")
    parser.add_argument("--tries", type=int, default=400, help="runs of each kind for each mutant")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="processes at once")
    return parser.parse_args()
