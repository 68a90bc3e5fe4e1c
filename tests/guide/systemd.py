"""A stand-in for systemd on one test machine. It runs the installed unit by its own lines.

A user namespace has only one user. So this cannot give the service a user of its own, and checks
instead that such a user could reach each path in its variables.
"""

import os
import shlex
import shutil
import signal
import stat
import subprocess
import sys
import time
from pathlib import Path

UNIT = Path("/etc/systemd/system/driftless.service")
CREDENTIALS = Path("/run/credentials/driftless.service")
JOURNAL = Path("/run/journal")
# These exist while their processes run. The second one holds the id of the process.
SUPERVISOR = Path("/run/supervisor")
MAIN = Path("/run/main")
STOPPING = Path("/run/stopping")
STATE = Path("/var/lib")


def values(name: str) -> list[str]:
    lines = UNIT.read_text().replace("%S", str(STATE)).splitlines()
    return [line.removeprefix(f"{name}=") for line in lines if line.startswith(f"{name}=")]


def value(name: str) -> str:
    return values(name)[-1]


def variables() -> dict[str, str]:
    lines = values("Environment") + Path(value("EnvironmentFile")).read_text().splitlines()
    return dict(word.split("=", 1) for line in lines for word in shlex.split(line, comments=True))


def prepare() -> None:
    """Creates the directories of the service, and copies its credentials."""
    shutil.rmtree(CREDENTIALS, ignore_errors=True)
    CREDENTIALS.mkdir(parents=True)
    for name, text in (line.split(":", 1) for line in values("SetCredential")):
        (CREDENTIALS / name).write_text(text)
    for name, source in (line.split(":", 1) for line in values("LoadCredential")):
        if Path(source).exists() or not (CREDENTIALS / name).exists():
            shutil.copyfile(source, CREDENTIALS / name)
    own = [STATE / name for name in values("StateDirectory")]
    for directory in own:
        directory.mkdir(int(value("StateDirectoryMode"), 8), exist_ok=True)
    for path in (Path(text) for text in variables().values() if text.startswith("/")):
        if path not in own and path.parent != CREDENTIALS and not is_public_file(path):
            sys.exit(f"the user of the service cannot use {path}")


def is_public_file(path: Path) -> bool:
    leads_there = all(parent.stat().st_mode & stat.S_IXOTH for parent in path.parents)
    return leads_there and path.is_file() and bool(path.stat().st_mode & stat.S_IROTH)


def supervise() -> None:
    """Runs the service until it is stopped, and restarts it after a failure."""
    unprivileged = [shutil.which("unshare") or "unshare", "--map-user=61184", "--map-group=61184"]
    while not STOPPING.exists():
        words = unprivileged + shlex.split(value("ExecStart"))
        process = subprocess.Popen(words, env=variables(), cwd="/", umask=int(value("UMask"), 8))
        MAIN.write_text(str(process.pid))
        status = process.wait()
        MAIN.unlink()
        is_final = status in (0, int(value("RestartPreventExitStatus")))
        if is_final or value("Restart") != "on-failure":
            break
        time.sleep(int(value("RestartSec")))
        prepare()
    SUPERVISOR.unlink()


def start() -> None:
    if SUPERVISOR.exists():
        return
    prepare()
    SUPERVISOR.touch()
    with JOURNAL.open("a") as journal:
        words = [sys.executable, "-B", __file__, "supervise"]
        subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=journal, stderr=journal)
    while SUPERVISOR.exists() and not MAIN.exists():
        time.sleep(0.02)


def stop() -> None:
    STOPPING.touch()
    if MAIN.exists():
        os.kill(int(MAIN.read_text()), signal.Signals[value("KillSignal")])
    deadline = time.monotonic() + int(value("TimeoutStopSec"))
    while SUPERVISOR.exists():
        if time.monotonic() > deadline:
            sys.exit("the service does not stop")
        time.sleep(0.02)
    STOPPING.unlink()


def main() -> None:
    match sys.argv[1:]:
        case ["supervise"]:
            supervise()
        case ["daemon-reload"]:
            value("ExecStart")
        case ["enable", "--now", "driftless"]:
            start()
        case ["restart", "driftless"]:
            stop()
            start()
        case ["is-active", "--quiet", "driftless"]:
            sys.exit(0 if MAIN.exists() else 3)
        case ["kill", "--signal=KILL", "driftless"]:
            os.kill(int(MAIN.read_text()), signal.SIGKILL)
        case words:
            sys.exit(f"the stand-in for systemctl does not know {words}")


if __name__ == "__main__":
    main()
