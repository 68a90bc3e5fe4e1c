"""Empty machines for a person who tries the guide. As a program, this is their command `do`."""

import os
import signal
import sys

import bucket
import laptop
from life import begin_anew
from machines import MACHINES
from shell import WORK, Failure

HELP = f"""The machines db1 to db6 are empty. They last until this process ends.

  {WORK}/do shell             the operator's shell, on a machine of its own
  {WORK}/do shell 'COMMANDS'  runs commands in that shell
  {WORK}/do reinstall db2     boots a machine with an empty disk, up to db9
  {WORK}/do power-off db2
  {WORK}/do boot db2

The operator has ssh and sudo everywhere, and driftless, HAProxy, redis-py, Celery and ioredis.
Systemctl and journalctl need sudo. Every bucket exists at {bucket.ENDPOINT}, with
{" ".join(f"{name}={value}" for name, value in bucket.VARIABLES.items())}."""


def serve() -> None:
    begin_anew(list(MACHINES)[:6])
    print(HELP)
    signal.pause()


def main() -> None:
    match sys.argv[1:]:
        case ["shell", *commands]:
            words = [*laptop.login(), "bash", *(["-c", " ".join(commands)] if commands else [])]
            os.execvpe(words[0], words, laptop.VARIABLES | {"TERM": "xterm"})
        case ["reinstall", host] if host in MACHINES:
            MACHINES[host].reinstall()
        case ["power-off", host] if host in MACHINES:
            MACHINES[host].power_off()
        case ["boot", host] if host in MACHINES and MACHINES[host].root.exists():
            MACHINES[host].power_off()
            MACHINES[host].boot()
        case _:
            sys.exit(HELP)


if __name__ == "__main__":
    try:
        main()
    except Failure as failure:
        sys.exit(f"failed: {failure}")
