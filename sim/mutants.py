#!/usr/bin/env python3
"""Builds the simulator from a copy of the sources that has bugs in it, and lets it look for them.

  play ARGUMENTS...   runs the simulator that has the planted bugs, so that `--bug NAME` works
  check [NAME...]     plays the witnesses of these planted bugs, or of all
  refresh [NAME...]   finds new seeds for the witnesses that no longer work, and rewrites their rows

Without a command, it samples random mutants: see `--help`.
"""

import os
import sys

sys.dont_write_bytecode = True


def main() -> None:
    # Only random mutants need a parser of Rust, so each branch has its own imports.
    match sys.argv[1:]:
        case ["play", *arguments]:
            from mutation import planted, table

            simulator = str(planted.build(table.read()))
            os.execv(simulator, [simulator, *arguments])
        case ["check" | "refresh" as command, *arguments]:
            from mutation import witnesses

            witnesses.main(command, arguments)
        case _:
            from mutation import sampled

            sampled.main(epilog=__doc__)


if __name__ == "__main__":
    main()
