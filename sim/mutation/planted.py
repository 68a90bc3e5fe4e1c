"""Builds the simulator that has all planted bugs, each behind one switch.

An edit becomes `if planted::on(NUMBER) { new } else { old }`. So the copy only gains text, and
without a chosen bug it does what the sources do.
"""

import json
import os
import re
import subprocess
import sys
from collections import defaultdict
from dataclasses import dataclass
from itertools import combinations
from pathlib import Path

from .table import ROOT, Bug, Edit

COPY = (ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "planted").resolve()
# The copy links to everything else.
EDITED = ["core", "sim"]

CORE_SWITCH = """
pub mod planted {
    use core::sync::atomic::{AtomicUsize, Ordering::Relaxed};
    static CHOSEN: AtomicUsize = AtomicUsize::new(usize::MAX);
    pub fn set(number: Option<usize>) { CHOSEN.store(number.unwrap_or(usize::MAX), Relaxed) }
    pub fn on(number: usize) -> bool { CHOSEN.load(Relaxed) == number }
}
"""
SIM_SWITCH = """pub(super) use driftless_core::planted::set;
pub(super) const NAMES: &[&str] = &%s;
"""


@dataclass(frozen=True)
class Place:
    """The characters of a file that a bug replaces, and the text to put around them."""

    bug: str
    start: int
    end: int
    before: str
    after: str


def pattern_of(text: str) -> str:
    """Matches a text whatever its white space, so that rustfmt outdates no row."""
    return r"\s*".join(map(re.escape, "".join(text.split())))


def place_of(number: int, bug: Bug, edit: Edit, source: str) -> Place:
    if edit.old is None:
        return Place(bug.name, len(source), len(source), f"\n{edit.new}", "")
    marked = re.fullmatch(r"(.*?)\{\{(.*)\}\}(.*)", edit.old, re.DOTALL)
    before, part, after = marked.groups() if marked else ("", edit.old, "")
    pattern = pattern_of(before) + (r"\s*" if before.strip() else "") + f"({pattern_of(part)})"
    pattern += (r"\s*" if part.strip() else "") + pattern_of(after)
    found = list(re.finditer(pattern, source))
    if len(found) != 1:
        sys.exit(
            f"{bug.area.relative_to(ROOT)}: {edit.file} has the old text of {bug.name} {len(found)} times. "
            "sim/CHECKERS.md says how to mend a row."
        )
    crate = "crate" if edit.file.startswith("core/") else "driftless_core"
    choice = f"if {crate}::planted::on({number}) {{ {edit.new} }} else {{ "
    is_statement = not part.strip() or part.rstrip().endswith(";")
    around = (choice, " }") if is_statement else (f"({choice}", " })")
    return Place(bug.name, *found[0].span(1), *around)


def with_bugs(source: str, places: list[Place]) -> str:
    """One place may lie within another."""
    places = sorted(places, key=lambda it: (it.start, it.start != it.end, -it.end))
    for outer, inner in combinations(places, 2):
        if inner.start < outer.end < inner.end:
            sys.exit(f"the edits of {outer.bug} and {inner.bug} overlap in part")
    # At one position, the inner places end first, and then the outer ones begin first.
    texts = [((it.end, -rank - 1), it.after) for rank, it in enumerate(places) if it.start < it.end]
    for rank, it in enumerate(places):
        texts.append(((it.start, rank), it.before + (it.after if it.start == it.end else "")))
    for (position, _), text in sorted(texts, reverse=True):
        source = source[:position] + text + source[position:]
    return source


def edited_files(bugs: list[Bug]) -> dict[str, str]:
    sources = dict[str, str]()
    places = defaultdict[str, list[Place]](list)
    for number, bug in enumerate(bugs):
        for edit in bug.edits:
            if not (ROOT / edit.file).is_file():
                sys.exit(f"{bug.area.relative_to(ROOT)}: {bug.name} edits {edit.file}, which is missing")
            source = sources.setdefault(edit.file, (ROOT / edit.file).read_text())
            places[edit.file].append(place_of(number, bug, edit, source))
    files = {file: with_bugs(source, places[file]) for file, source in sources.items()}
    files["core/src/lib.rs"] = (ROOT / "core/src/lib.rs").read_text() + CORE_SWITCH
    files["sim/src/planted/switch.rs"] = SIM_SWITCH % json.dumps([bug.name for bug in bugs])
    return files


def write_copy(edited: dict[str, str]) -> None:
    """Leaves unchanged files alone, so that cargo does not build them again."""
    COPY.mkdir(parents=True, exist_ok=True)
    for entry in ROOT.iterdir():
        link = COPY / entry.name
        if entry.name not in [*EDITED, "target", ".git"] and link.resolve() != entry.resolve():
            link.unlink(missing_ok=True)
            link.symlink_to(entry)
    wanted = {it.relative_to(ROOT) for name in EDITED for it in (ROOT / name).rglob("*") if it.is_file()}
    for stale in [it for name in EDITED for it in (COPY / name).rglob("*") if it.is_file()]:
        if stale.relative_to(COPY) not in wanted:
            stale.unlink()
    for path in wanted:
        content = edited[str(path)].encode() if str(path) in edited else (ROOT / path).read_bytes()
        if not (COPY / path).exists() or (COPY / path).read_bytes() != content:
            (COPY / path).parent.mkdir(parents=True, exist_ok=True)
            (COPY / path).write_bytes(content)


def build(bugs: list[Bug]) -> Path:
    """Returns the simulator.

    It has the profile of the tests. Without optimization it would build sooner, but its witnesses
    would take 20 times as long.
    """
    write_copy(edited_files(bugs))
    target = COPY / "target"
    command = ["cargo", "build", "--locked", "--package", "driftless-sim", "--target-dir", str(target)]
    command.append("--config=build.rustflags=['--cap-lints=allow']")
    if subprocess.run(command, cwd=COPY, check=False).returncode:
        sys.exit(f"the copy in {COPY} does not compile: mend the row in sim/planted/ whose text is named")
    return target / "debug/driftless-sim"
