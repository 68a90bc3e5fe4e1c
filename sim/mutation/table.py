"""Reads the planted bugs of `sim/planted/`. `sim/CHECKERS.md` describes their rows."""

import sys
import tomllib
from dataclasses import dataclass
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]


@dataclass(frozen=True)
class Edit:
    """Replaces the part of `old` between `{{` and `}}`, or else all of it.

    Without `old`, `new` has items that other edits call, and goes to the end of the file.
    """

    file: str
    old: str | None
    new: str


@dataclass(frozen=True)
class Witness:
    """The arguments of a run of the simulator, and the checker that finds the bug in it."""

    checker: str
    arguments: str

    def __str__(self) -> str:
        return f"{self.checker}: {self.arguments}"


@dataclass(frozen=True)
class Bug:
    name: str
    area: Path
    edits: tuple[Edit, ...]
    witnesses: tuple[Witness, ...]

    def replace_witness(self, old: Witness, new: Witness) -> None:
        """Rewrites its row."""
        before, head, rest = self.area.read_text().partition(f"[{self.name}]\n")
        self.area.write_text(before + head + rest.replace(f'"{old}"', f'"{new}"', 1))


def bug_of(name: str, area: Path, row: dict[str, Any]) -> Bug:
    edits = [Edit(it["file"], it.get("old"), it["new"]) for it in [row, *row.get("also", [])]]
    witnesses = [Witness(*text.split(": ", 1)) for text in row["witnesses"]]
    return Bug(name, area, tuple(edits), tuple(witnesses))


def read() -> list[Bug]:
    bugs = list[Bug]()
    for area in sorted((ROOT / "sim/planted").glob("*.toml")):
        try:
            bugs += (bug_of(name, area, row) for name, row in tomllib.loads(area.read_text()).items())
        except (tomllib.TOMLDecodeError, KeyError, TypeError) as error:
            sys.exit(f"{area.relative_to(ROOT)} has a malformed row: {error!r}")
    return bugs


def select(bugs: list[Bug], names: list[str]) -> list[Bug]:
    """The bugs of these names, which may have any case and dashes. Without names, all."""
    known = {bug.name.lower(): bug for bug in bugs}
    chosen = list[Bug]()
    for name in names:
        bug = known.get(name.lower().replace("-", "").replace("_", ""))
        chosen.append(bug or sys.exit(f"unknown bug `{name}`; see sim/planted/"))
    return chosen or bugs
