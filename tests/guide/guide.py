"""The blocks of a guide, and the edits of init.toml that they describe."""

import re
import tomllib
from pathlib import Path
from typing import Any

from laptop import home
from shell import expect

BLOCK = re.compile(r"^```(\w+)\n(.*?)^```", re.DOTALL | re.MULTILINE)


class Guide:
    """Hands out the blocks below each heading, and knows those that nobody has asked for."""

    def __init__(self, page: Path) -> None:
        sections = re.split(r"^#+ (.*)\n", page.read_text(), flags=re.MULTILINE)[1:]
        self.sections = dict(zip(sections[::2], sections[1::2], strict=True))
        self.unused = {name for name, text in self.sections.items() if BLOCK.search(text)}

    def blocks(self, heading: str, *languages: str) -> list[str]:
        """The blocks of a section, which must be in exactly these languages."""
        found = BLOCK.findall(self.sections.get(heading, ""))
        given = tuple(language for language, _ in found)
        expect(given == languages, f"`{heading}` has the blocks {given}, not {languages}")
        self.unused.discard(heading)
        return [text for _, text in found]


def description() -> dict[str, Any]:
    return tomllib.loads(home("cluster/init.toml").read_text())


def edit(block: str) -> None:
    """Puts the lines of a block into init.toml, each into its table."""
    path = home("cluster/init.toml")
    lines = path.read_text().splitlines()
    table = 0
    for line in filter(None, block.splitlines()):
        if line.startswith("[[") or (line.startswith("[") and line not in lines):
            lines += ["", line]
            table = len(lines) - 1
        elif line.startswith("["):
            table = lines.index(line)
        else:
            put(lines, table, line)
    path.write_text("\n".join(lines) + "\n")


def put(lines: list[str], table: int, line: str) -> None:
    key = line.partition("=")[0]
    for at in range(table + 1, len(lines)):
        if lines[at].startswith("["):
            break
        if lines[at].startswith(key + "="):
            lines[at] = line
            return
    lines.insert(table + 1, line)


def delete_entry(host: str) -> None:
    path = home("cluster/init.toml")
    tables = re.split(r"^(?=\[)", path.read_text(), flags=re.MULTILINE)
    kept = [it for it in tables if not (it.startswith("[[nodes]]") and f'host = "{host}"' in it)]
    expect(len(kept) == len(tables) - 1, f"init.toml has no entry for {host}")
    path.write_text("".join(kept))
