"""The applications behind HAProxy, which know only the variables of application.env."""

import itertools
import re
import signal
import time

from laptop import Command, Operator
from shell import expect, until

WRITERS = {
    "redis-py": "python /opt/applications/with_redis_py.py",
    "ioredis": "node /opt/applications/with_ioredis.cjs",
    "Celery": "python /opt/applications/with_celery.py",
}
WORKER = "python -m celery --workdir /opt/applications --app with_celery worker --pool solo"
# These get the values as they stand in the file, without a shell.
AS_IN_DOCKER = ["redis-py", "worker"]
# A crash costs an election. This also allows for a debug build on a busy machine. Celery waits for
# seconds before each new connection, and a rolling restart may cut its worker off three times.
LONGEST_PAUSE_S = {"redis-py": 20, "ioredis": 20, "Celery": 60}
ACKNOWLEDGED = re.compile(r"^acknowledged (\w+) ([\d.]+)\n", re.MULTILINE)
LOCKED_OUT = re.compile(r".*(WRONGPASS|NOAUTH|NOPERM|AuthenticationError|invalid username).*")


class Applications:
    def __init__(self, operator: Operator) -> None:
        self.operator = operator
        self.running: dict[str, Command] = {}
        # The time of each acknowledgement, by its word.
        self.acknowledged: dict[str, float] = {}
        # How much of each output has been checked.
        self.checked: dict[str, int] = {}

    def restart(self, *, has_quotes: bool = False) -> None:
        """Gives the applications the present application.env. Only a shell takes quotes away."""
        if self.running:
            self.check()
            self.stop()
        for name, program in (WRITERS | {"worker": WORKER}).items():
            script = f"set -a; . cluster/application.env; exec {program}"
            if name in AS_IN_DOCKER and not has_quotes:
                script = f"export $(grep ^REDIS cluster/application.env); exec {program}"
            self.running[name] = self.operator.start(script)
            self.checked[name] = 0
        self.check()

    def stop(self) -> None:
        for command in self.running.values():
            command.signal(signal.SIGKILL)
            command.wait(None)
        self.collect()
        self.running.clear()

    def collect(self) -> None:
        for name, command in self.running.items():
            printed = command.printed()
            for word, at in ACKNOWLEDGED.findall(printed, self.checked[name]):
                self.acknowledged[word] = float(at)
            self.checked[name] = printed.rfind("\n") + 1

    def check(self, *, had_outage: bool = False) -> str:
        """Waits until each one has written again. Returns the longest pauses since the last call."""
        now = time.time()
        until("all applications write", lambda: self.expect_writes_after(now))
        pauses = []
        for name, command in self.running.items():
            printed, checked = command.printed(), self.checked[name]
            refusal = LOCKED_OUT.search(printed, checked)
            expect(had_outage or not refusal, f"{name} was locked out: {refusal and refusal[0]}")
            if name in WRITERS:
                before = ACKNOWLEDGED.findall(printed, 0, checked)[-1:]
                times = [float(at) for _, at in before + ACKNOWLEDGED.findall(printed, checked)]
                gaps = ((end - begin, begin) for begin, end in itertools.pairwise(times))
                pause_s, begin = max(gaps, default=(0, 0))
                pauses.append(f"{name} {pause_s:.1f} s")
                is_short = pause_s < LONGEST_PAUSE_S[name]
                expect(
                    had_outage or is_short,
                    f"{name} has stood for {pause_s:.0f} s, from {time.ctime(begin)}",
                )
        self.collect()
        return ", ".join(pauses)

    def expect_writes_after(self, moment: float) -> None:
        for name in WRITERS:
            printed = self.running[name].printed()[-1500:]
            times = [float(at) for _, at in ACKNOWLEDGED.findall(printed)]
            expect(times and times[-1] > moment, f"{name} stands:\n{printed}")
