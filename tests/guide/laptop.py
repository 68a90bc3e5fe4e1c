"""The operator's machine, which also runs HAProxy and the applications."""

import contextlib
import os
import random
import re
import signal
import subprocess
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from machines import HOME, LAPTOP, USER
from shell import HERE, WORK, Failure, expect, shell, until

LONGEST_COMMAND_S = 600
PROGRESS = re.compile(r"\[(\d+)/(\d+)\] .*\n")
VARIABLES = {
    "HOME": HOME,
    "USER": USER,
    "PATH": "/opt/libraries/python/bin:/usr/local/bin:/usr/bin:/usr/sbin",
    "NODE_PATH": "/opt/libraries/node_modules",
    "PYTHONDONTWRITEBYTECODE": "1",
}


def home(path: str = "") -> Path:
    return LAPTOP.file(HOME) / path


def reinstall() -> None:
    LAPTOP.reinstall()
    shell(f"""cd {LAPTOP.root}
        cp -a "$LIBRARIES" opt/libraries
        cp -R {HERE}/applications opt/
        cp "$(command -v node)" own/local/bin/
        cp -p {WORK}/user_key .{HOME}/.ssh/id_ed25519
        echo "* $(cat {WORK}/host_key.pub)" >.{HOME}/.ssh/known_hosts""")
    LAPTOP.run(f"chown -R {USER}: {HOME}")
    install_program(WORK / "driftless")


def install_program(program: Path) -> None:
    shell(f"install {program} {LAPTOP.file('own/local/bin/driftless')}")


def login() -> list[str]:
    """The beginning of a command that the operator runs."""
    account = ["setpriv", f"--reuid={USER}", f"--regid={USER}", "--clear-groups"]
    return [*LAPTOP.console(), *account, "env", f"--chdir={HOME}"]


class Command:
    """Commands in the operator's shell."""

    def __init__(self, script: str, variables: dict[str, str]) -> None:
        self.script = script.strip()
        descriptor, name = tempfile.mkstemp(dir=WORK, prefix=time.strftime("output-%H%M%S-"))
        self.output = Path(name)
        self.process = subprocess.Popen(
            [*login(), "sh", "-ec", script],
            env=VARIABLES | variables,
            bufsize=0,
            stdin=subprocess.PIPE,
            stdout=descriptor,
            stderr=descriptor,
            start_new_session=True,
        )
        os.close(descriptor)

    def type(self, line: str) -> None:
        assert self.process.stdin
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.write(f"{line}\n".encode())

    def printed(self) -> str:
        return self.output.read_text(errors="replace")

    def signal(self, number: signal.Signals) -> None:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, number)

    def wait(self, expected_status: int | None = 0) -> str:
        """Returns all that the commands have printed."""
        try:
            status = self.process.wait(LONGEST_COMMAND_S)
        except subprocess.TimeoutExpired:
            raise Failure(f"{self.script}\ndoes not end:\n{self.printed()}") from None
        is_expected = expected_status in (None, status)
        expect(is_expected, f"{self.script}\nhas ended with {status}:\n{self.printed()}")
        return self.printed()

    def progress(self) -> Iterator[re.Match[str]]:
        """The lines with which `apply` announces its steps, as they come."""
        position, deadline = 0, time.monotonic() + LONGEST_COMMAND_S
        while time.monotonic() < deadline:
            has_ended = self.process.poll() is not None
            if line := PROGRESS.search(self.printed(), position):
                position = line.end()
                yield line
            elif has_ended:
                return
            else:
                time.sleep(0.005)


class Operator:
    """Types commands. With a seed, each `apply` is killed once, and then typed again."""

    def __init__(self, seed: int | None) -> None:
        self.seed = seed
        self.chance = random.Random()
        self.variables: dict[str, str] = {}
        self.printed = ""

    def begin_step(self, name: str) -> None:
        """A step has the same kills, whichever steps come before it."""
        self.chance.seed(f"{self.seed} {name}")

    def start(self, script: str) -> Command:
        """The answer to a question is yes."""
        command = Command(script, self.variables)
        command.type("y")
        return command

    def run(self, script: str, expected_status: int = 0) -> str:
        printed = self.start(script).wait(expected_status)
        self.printed += printed
        return printed

    def follow(self, block: str) -> str:
        """Runs a block of the guide."""
        self.variables |= dict(re.findall(r"^export (\w+)=(\S+)$", block, re.MULTILINE))
        printed = ""
        for part in re.split(r"^(driftless apply.*)$", block, flags=re.MULTILINE):
            if part.startswith("driftless apply") and self.seed is not None:
                printed += self.run_with_kill(part)
            elif part.strip():
                printed += self.run(part)
        return printed

    def run_with_kill(self, script: str) -> str:
        share, delay_s = self.chance.random(), self.chance.choice([0, 0.02, 0.1, 0.5, 2])
        number = self.chance.choice([signal.SIGKILL, signal.SIGINT])
        command = self.start(script)
        for line in command.progress():
            step, steps = int(line[1]), int(line[2])
            if step > share * steps:
                # The kill comes with the next line at the latest, and at once after the last one.
                deadline = time.monotonic() + (delay_s if step < steps else 0)
                while time.monotonic() < deadline and len(command.printed()) == line.end():
                    time.sleep(0.005)
                command.signal(number)
                print(f"  {number.name} {delay_s} s after {line[0]}", end="")
                break
        else:
            return command.wait()
        printed = command.wait(None)
        until("apply has ended", lambda: LAPTOP.run("! pgrep --exact --runstates DRS driftless"))
        self.printed += printed
        return printed + self.run(script)
