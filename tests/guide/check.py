"""Follows docs/deploy.md as it is written, through the life of a cluster, while applications write."""

import argparse
import shutil
import sys
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from redis import RedisError

import bad_days
import bucket
import by_hand
import company
import machines
import released
from cluster import SECRETS
from guide import Guide
from laptop import Operator
from life import Life
from shell import WORK, Failure, expect

FIRST_STEPS = ["create", "setting", "backups", "application-password", "wrong-edits", "released"]
# These begin with machines of their own.
BEGINNINGS = ["create", "adopt", "upgrade", "released"]
STEPS: dict[str, Callable[[Life], None]] = {
    "create": Life.create,
    "setting": Life.setting,
    "backups": Life.backups,
    **{name: partial(Life.secret, name=name) for name in SECRETS},
    "renew": Life.renew,
    "crash": Life.crash,
    "volume": Life.volume,
    "sudo-password": Life.sudo_password,
    "refusals": Life.refusals,
    "wrong-edits": bad_days.wrong_edits,
    "locked-out": bad_days.locked_out,
    "machine-down": bad_days.machine_down,
    "routine": company.routine,
    "users": company.users,
    "git": company.git,
    "jump-host": company.jump_host,
    "add": lambda life: life.add("db4"),
    "reinstall": Life.reinstall,
    "replace": Life.replace,
    "lost-folder": Life.lose_folder,
    "restore": Life.restore,
    "lost-majority": bad_days.lost_majority,
    "own-certificates": company.own_certificates,
    "adopt": company.adopt,
    "upgrade": released.upgrade,
    "released": lambda life: released.check_released_way(life.operator),
}


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="tests/guide.sh", description=__doc__)
    parser.add_argument("steps", nargs="*", metavar="STEP", help=f"any of {', '.join(STEPS)}")
    parser.add_argument("--all", action="store_true", help="run all steps, not only the first ones")
    parser.add_argument("--kill", type=int, metavar="SEED", help="kill each `apply` once")
    parser.add_argument("--by-hand", action="store_true", help="only bring up empty machines")
    arguments = parser.parse_args()
    if unknown := set(arguments.steps) - set(STEPS):
        parser.error(f"there is no step {unknown.pop()}")
    chosen = STEPS if arguments.all else arguments.steps or FIRST_STEPS
    arguments.steps = [name for name in STEPS if name in chosen]
    if arguments.steps[0] not in BEGINNINGS:
        arguments.steps.insert(0, "create")
    return arguments


def run(life: Life, name: str) -> None:
    print(name)
    begun = time.monotonic()
    life.operator.begin_step(name)
    STEPS[name](life)
    if name != "released":
        life.cluster.check()
    print(f"  {time.monotonic() - begun:.0f} s")


def keep_logs() -> Path:
    """Saves the journals, and the output of the operator's commands in their order."""
    folder = Path(tempfile.mkdtemp(prefix="driftless-test-", suffix=".logs"))
    folder.chmod(0o755)
    for machine in filter(machines.Machine.is_on, machines.MACHINES.values()):
        (folder / machine.name).write_text(machine.run("journalctl --output short-precise"))
    for output in WORK.glob("output-*"):
        shutil.copyfile(output, folder / output.name)
    return folder


def main() -> None:
    arguments = parse()
    machines.prepare()
    bucket.start()
    if arguments.by_hand:
        by_hand.serve()
        return
    life = Life(Guide(WORK / "deploy.md"), Operator(arguments.kill))
    done = []
    try:
        for name in arguments.steps:
            done.append(name)
            run(life, name)
        unused = life.guide.unused
        expect(not (arguments.all and unused), f"no step follows these sections: {unused}")
    except (Failure, OSError, RedisError) as failure:
        print(f"The logs are in {keep_logs()}")
        kill = [] if arguments.kill is None else [f"--kill {arguments.kill}"]
        sys.exit(f"failed: {failure}\nTo repeat it: tests/guide.sh {' '.join(done + kill)}")


if __name__ == "__main__":
    main()
