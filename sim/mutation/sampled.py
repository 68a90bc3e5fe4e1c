"""Measures the checkers: makes random small mistakes in the core, and lets the swarm look for each.

The mistakes are those of cargo-mutants: another operator, a missing `!`, a guard that always or
never holds, a function that does nothing. That tool builds once for each mutant. Here one build of
a copy holds all of them, and the variable MUTANT switches one on. A first pass notes the seeds in
which a mutant makes a difference, so it is played only in those. The small worlds come first, then
seeds of the whole simulator, then written scenarios. Only their expectations and the checkers count
there, not the snapshots of their traces.
"""

import argparse
import hashlib
import json
import os
import re
import resource
import shutil
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from itertools import chain, zip_longest
from pathlib import Path

import tree_sitter_rust
from tree_sitter import Language, Node, Parser

from .table import ROOT

COPY = ROOT / "target/mutants"
PARTS = ["raft", "replica", "engine", "command", "eventual", "crdt"]
# The files of the five protocols. Of these, only conditions are mutated.
PROTOCOLS = {
    "elections": r"raft/(election|vote|slow_disks|transfer|handover_grace)\.rs",
    "replication": r"raft/(lead|commit|follow|append|progress|resend|membership)\.rs",
    "reads": r"raft/lease\.rs|replica/read/(lease_length|reads|freshness|unapplied)\.rs",
    "expiry": r"time\.rs|replica/(clock|memory/expiry)\.rs",
    "gossip": r"swim/(probe|suspicion|refute|indirect|gossip|view|member|anti_entropy)\.rs",
    "anti-entropy": r"eventual/(rounds|comparison)\.rs|crdt/compare\.rs",
}
# The seeds of each small world. They take a few CPU seconds.
SMALL_WORLDS = {"raft": 8_000, "gossip": 1_000, "expiry": 300, "repair": 300}
STARTS = 500
# A mutant may loop or allocate for ever. A seed takes a fraction of these.
MOST_SECONDS, MOST_BYTES = 20, 4 << 30

COMPARISONS = {"==": "!=", "!=": "==", "<": "== > <=", ">": "== < >=", "<=": ">", ">=": "<"}
OPERATORS = {
    "&&": "||", "||": "&&", "<<": ">>", ">>": "<<", "&": "| ^", "|": "& ^", "^": "| &",
    "+": "- *", "-": "+ /", "*": "+ /", "/": "% *", "%": "/ +",
    "+=": "-= *=", "-=": "+= /=", "*=": "+= /=", "|=": "&= ^=", "&=": "|= ^=",
}
RESULTS = {r"\(\)": "()", "bool": "true false", "Option<.*": "None", r"[ui](\d+|size)": "0 1"}
RESULTS |= {r"Result<\(\),.*|Outcome": "Ok(())", "Vec<.*": "Default::default()"}

SWITCH = """
#[allow(warnings)]
pub(crate) mod mutant {
    extern crate std;
    use std::sync::{LazyLock, atomic::{AtomicBool, Ordering::Relaxed}};
    static CHOSEN: LazyLock<Option<usize>> =
        LazyLock::new(|| std::env::var("MUTANT").ok()?.parse().ok());
    static SEEN: [AtomicBool; 4096] = [const { AtomicBool::new(false) }; 4096];
    pub(crate) fn on(number: usize) -> bool {
        if !SEEN[number].load(Relaxed) {
            SEEN[number].store(true, Relaxed);
            std::eprintln!("mutant {number}");
        }
        *CHOSEN == Some(number)
    }
    pub(crate) fn pick(number: usize, right: bool, wrong: bool) -> bool {
        if right != wrong && on(number) { wrong } else { right }
    }
}
"""


@dataclass(frozen=True)
class Mutant:
    """Replaces the bytes from `start` to `end`. In `code`, NUMBER stands for its number."""

    path: Path
    line: int
    start: int
    end: int
    code: str
    what: str

    def __str__(self) -> str:
        return f"{self.path}:{self.line}: {self.what}"

    def part(self) -> str:
        return "scripts" if re.search("script|envelope", str(self.path)) else self.path.parts[2]

    def protocol(self) -> str | None:
        """The protocol that it belongs to, if it changes a condition of one."""
        is_condition = re.match(r"(==|!=|[<>]=?|&&|\|\||no !) in |guard ", self.what)
        names = (it for it, files in PROTOCOLS.items() if re.fullmatch(f"core/src/({files})", str(self.path)))
        return next(names, None) if is_condition else None

    def overlaps(self, other: "Mutant") -> bool:
        return self.path == other.path and self.start < other.end and other.start < self.end


def text(node: Node | None) -> str:
    return (node.text or b"").decode() if node else ""


def is_left_out(node: Node) -> bool:
    """Tests and constants do not run in a node."""
    before = node.prev_named_sibling
    is_test = before is not None and re.match(r"#\[(cfg\()?test", text(before)) is not None
    is_constant = re.match(r"(pub\S* )?(const|static) ", text(node)) is not None
    return is_test or is_constant


def changes(node: Node) -> Iterator[tuple[Node, str, str]]:
    """Each way to spoil a node: the part to replace, its new code, and a description."""
    names = ["left", "operator", "right", "name", "return_type"]
    left, operator, right, name, result = (text(node.child_by_field_name(it)) for it in names)
    body, guard = node.child_by_field_name("body"), node.child_by_field_name("condition")
    brief = " ".join(text(node).split())[:70]
    for other in COMPARISONS.get(operator, "").split():
        both = f"crate::mutant::pick(NUMBER, *l {operator} *r, *l {other} *r)"
        yield node, f"(match (&({left}), &({right})) {{ (l, r) => {both} }})", f"{other} in {brief}"
    for other in OPERATORS.get(operator, "").split():
        wrong = f"({left}) {other} ({right})"
        code = f"(if crate::mutant::on(NUMBER) {{ {wrong} }} else {{ {text(node)} }})"
        yield node, code, f"{other} in {brief}"
    if node.type == "unary_expression" and brief.startswith("!"):
        yield node, f"({text(node)} != crate::mutant::on(NUMBER))", f"no ! in {brief}"
    if node.type == "match_pattern" and guard:
        for value in ["true", "false"]:
            yield guard, f"crate::mutant::pick(NUMBER, {text(guard)}, {value})", f"guard {value}"
    if node.type == "function_item" and body:
        values = (it for pattern, it in RESULTS.items() if re.fullmatch(pattern, result or "()"))
        for value in next(values, "").split():
            code = f"{{ if crate::mutant::on(NUMBER) {{ return {value}; }}"
            yield body.children[0], code, f"{name} returns {value}"


def mutants_of(path: Path, node: Node) -> Iterator[Mutant]:
    if is_left_out(node):
        return
    for part, code, what in changes(node):
        yield Mutant(path, part.start_point.row + 1, part.start_byte, part.end_byte, code, what)
    for child in node.named_children:
        yield from mutants_of(path, child)


def possible() -> list[Mutant]:
    parser, found = Parser(Language(tree_sitter_rust.language())), list[Mutant]()
    for path in sorted((ROOT / "core/src").rglob("*.rs")):
        if not re.search("test|fixture|harness|shortage", str(path.relative_to(ROOT))):
            found += mutants_of(path.relative_to(ROOT), parser.parse(path.read_bytes()).root_node)
    return found


def again(report: str) -> list[Mutant]:
    """The mutants of an earlier report. Each is the nearest one with its description."""
    found, chosen = possible(), list[Mutant]()
    listed = re.findall(r"^(?:caught|SURVIVES) \d+ (\S+):(\d+): (.*) \(.*\)$", report, re.MULTILINE)
    for path, line, what in listed:
        alike = (it for it in found if (str(it.path), it.what) == (path, what))
        nearest = min(alike, key=lambda it: abs(it.line - int(line)), default=None)
        if nearest and not any(map(nearest.overlaps, chosen)):
            chosen.append(nearest)
        else:
            print(f"gone {path}:{line}: {what}")
    if not chosen:
        sys.exit("the report names no mutant of this core")
    return chosen


def changed_lines(commit: str) -> set[tuple[Path, int]]:
    """The lines of the core that are new or changed since a commit, committed or not."""
    command = ["git", "diff", "--unified=0", "--find-renames", "--no-prefix", commit, "--", "core/src"]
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


def sample(places: range, seed: int, *, of_protocols: bool, since: str | None) -> list[Mutant]:
    """Takes from the parts in turn, because `command` alone has more code than most others.

    A hash of each description gives the order, so a change elsewhere in the core keeps the sample.
    """
    found = [it for it in possible() if it.protocol() or not of_protocols]
    if since:
        lines = changed_lines(since)
        found = [it for it in found if (it.path, it.line) in lines]
    elif not of_protocols:
        found = [it for it in found if it.path.parts[2] in PARTS]
    found.sort(key=lambda it: hashlib.sha256(f"{seed} {it.path} {it.what}".encode()).digest())
    names, part_of = (PROTOCOLS, Mutant.protocol) if of_protocols else ([*PARTS, "scripts"], Mutant.part)
    parts = [found] if since else [[it for it in found if part_of(it) == name] for name in names]
    chosen: list[Mutant] = []
    in_turn = [it for it in chain.from_iterable(zip_longest(*parts)) if it]
    for mutant in in_turn[places.start :]:
        if len(chosen) < len(places) and not any(map(mutant.overlaps, chosen)):
            chosen.append(mutant)
    if not chosen:
        sys.exit("these lines have no mutant")
    print(f"{len(chosen)} of {len(found)} possible mutants")
    return chosen


def write(mutants: dict[int, Mutant], paths: set[Path]) -> dict[int, range]:
    """Writes files of the copy. Returns the bytes that each mutant has there."""
    places = {}
    for path in paths:
        source, out, done = (ROOT / path).read_bytes(), b"", 0
        for number, it in sorted(mutants.items(), key=lambda pair: pair[1].start):
            if it.path == path:
                out += source[done : it.start]
                code = it.code.replace("NUMBER", str(number), 1).encode()
                places[number] = range(len(out), len(out) + len(code))
                out, done = out + code, it.end
        (COPY / path).write_bytes(out + source[done:])
    return places


def build(chosen: list[Mutant]) -> dict[int, Mutant]:
    """Builds the simulator with the mutants that compile, and returns those."""
    shutil.rmtree(COPY / "scenarios", ignore_errors=True)
    shutil.copytree(ROOT, COPY, ignore=shutil.ignore_patterns("target", ".git"), dirs_exist_ok=True)
    with (COPY / "core/src/lib.rs").open("a") as root:
        root.write(SWITCH)
    mutants = dict(enumerate(chosen))
    while True:
        places = write(mutants, {it.path for it in chosen})
        command = ["cargo", "build", "-q", "-p", "driftless-sim", "--message-format=json"]
        done = subprocess.run(command, cwd=COPY, stdout=subprocess.PIPE, text=True, check=False)
        if done.returncode == 0:
            return mutants
        messages = (json.loads(line).get("message", {}) for line in done.stdout.splitlines())
        errors = [it for it in messages if it.get("level") == "error"]
        unviable = {
            number
            for span in (span for error in errors for span in error["spans"])
            for number, it in mutants.items()
            if span["file_name"] == str(it.path) and span["byte_start"] in places[number]
        }
        if not unviable:
            sys.exit("".join(error["rendered"] for error in errors))
        mutants = {number: it for number, it in mutants.items() if number not in unviable}


@dataclass(frozen=True)
class Run:
    """One seed or scenario. `met` has the mutants that would have made a difference in it."""

    failure: str | None
    hash: list[str]
    met: set[int]


def play(arguments: str, mutant: int | None = None) -> Run:
    command = [str(COPY / "target/debug/driftless-sim"), *arguments.split()]
    environment, pipe = os.environ | {"MUTANT": str(mutant)}, subprocess.PIPE
    with subprocess.Popen(command, cwd=COPY, env=environment, stdout=pipe, stderr=pipe) as process:
        resource.prlimit(process.pid, resource.RLIMIT_CPU, (MOST_SECONDS, MOST_SECONDS))
        resource.prlimit(process.pid, resource.RLIMIT_DATA, (MOST_BYTES, MOST_BYTES))
        said = b"".join(process.communicate()).decode(errors="replace")
    checker = [*re.findall(r"^(?:VIOLATION|FAILED) (line \d+|\w+)", said, re.MULTILINE), "no end"][0]
    met = set(map(int, re.findall(r"^mutant (\d+)$", said, re.MULTILINE)))
    return Run(checker if process.returncode else None, re.findall(r"hash (\w{16})", said), met)


def hunt(number: int, plain: dict[str, Run], tries: int) -> tuple[str, str]:
    """What becomes of a mutant, and the details."""
    met = [arguments for arguments, run in plain.items() if number in run.met]
    seeds = [it for it in met if it.startswith("run")]
    scenarios = [it for it in met if it.startswith("replay")]
    played = [it for it in met if it.startswith(("small", "starts"))] + seeds[:tries] + scenarios[:tries]
    changed = 0
    for count, arguments in enumerate(played, 1):
        run = play(arguments, number)
        if run.failure:
            finder = {"run": "seed", "replay": "scenario"}.get(arguments.split()[0], "small world")
            return f"caught by a {finder}", f"{run.failure} in {arguments}, try {count}"
        changed += run.hash != plain[arguments].hash
    fate = "change runs unnoticed" if changed else "change no run" if met else "are never met"
    return fate, f"met in {len(seeds)} seeds and {len(scenarios)} scenarios, changes {changed} of {len(played)}"


def main(epilog: str | None) -> None:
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
    parser.add_argument("--tries", type=int, default=400, help="seeds, and scenarios, for each mutant")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="processes at once")
    arguments = parser.parse_args()
    if arguments.again:
        viable = build(again(arguments.again.read_text()))
    else:
        places = range(arguments.skip, arguments.skip + arguments.mutants * 3 // 2)
        viable = build(sample(places, arguments.sample, of_protocols=arguments.protocols, since=arguments.since))
    mutants, fates = dict(list(viable.items())[: arguments.mutants]), Counter[str]()
    runs = [f"small {world} --seeds 0..{seeds} --brief --jobs 1" for world, seeds in SMALL_WORLDS.items()]
    runs += [f"starts --seeds 0..{STARTS}"]
    runs += [f"run --seed {seed}" for seed in range(arguments.seeds)]
    scenarios = (it.relative_to(COPY) for it in sorted(COPY.glob("scenarios/**/*.scn")))
    runs += [f"replay {it}" for it in scenarios if it.parts[1] != "planted"]
    with ThreadPoolExecutor(arguments.jobs) as pool:
        plain = dict(zip(runs, pool.map(play, runs), strict=True))
        for name, run in plain.items():
            if run.failure:
                sys.exit(f"`{name}` fails without a mutant: {run.failure}")
        hunts = pool.map(lambda number: hunt(number, plain, arguments.tries), mutants)
        for (number, mutant), (fate, how) in zip(mutants.items(), hunts, strict=True):
            fates[fate] += 1
            verdict = "caught" if fate.startswith("caught") else "SURVIVES"
            print(f"{verdict} {number} {mutant} ({how})", flush=True)
    print(f"{len(mutants)} mutants:", ", ".join(f"{n} {fate}" for fate, n in fates.most_common()))
