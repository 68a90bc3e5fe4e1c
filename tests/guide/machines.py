"""Empty machines, each with its own network interface, /etc, /run, /usr/local/bin and /var/lib."""

import os
import shutil
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

WORK = Path(os.environ["WORK"])
PATIENCE_S = 90
ADDRESSES = {f"db{number}": f"192.0.2.{number}" for number in range(1, 5)}
PRIVATE = ["/etc", "/run", "/usr/local/bin", "/var/lib"]


class Failure(Exception):
    """A check or a command has failed."""


def expect(holds: object, problem: str) -> None:
    if not holds:
        raise Failure(problem)


def shell(script: str) -> str:
    """Runs commands on the operator's machine. Returns all that they print."""
    # A pipe would stay open in the processes that the commands leave running.
    with (WORK / "output").open("w+") as output:
        try:
            status = subprocess.call(
                ["sh", "-ec", script], stdout=output, stderr=output, timeout=PATIENCE_S
            )
        except subprocess.TimeoutExpired:
            status = -1
        output.seek(0)
        printed = output.read()
    expect(status == 0, f"{script.strip()}\nhas failed:\n{printed}")
    return printed


def until(what: str, attempt: Callable[[], object]) -> None:
    """Repeats an attempt until it raises no error."""
    deadline = time.monotonic() + PATIENCE_S
    while True:
        try:
            attempt()
        except (Failure, OSError) as error:
            expect(time.monotonic() < deadline, f"waited in vain until {what}: {error}")
            time.sleep(0.2)
        else:
            return


def file_of(host: str, path: str) -> Path:
    return WORK / "machines" / host / path.lstrip("/")


def create_all() -> None:
    shell("ip link set lo up; ip link add name switch type bridge; ip link set switch up")
    shell("ip address add 192.0.2.254/24 dev switch")
    for host in ADDRESSES:
        create(host)
    (WORK / "hosts").write_text(names(ADDRESSES))
    shell(f"mount --bind {WORK}/hosts /etc/hosts")


def create(host: str) -> None:
    for path in [*PRIVATE, "/home", "/etc/systemd/system"]:
        file_of(host, path).mkdir(parents=True, exist_ok=True)
        file_of(host, path).chmod(0o755)
    for path in ["/etc/passwd", "/etc/group", "/etc/ld.so.cache"]:
        shutil.copy(path, file_of(host, path))
    file_of(host, "/etc/nsswitch.conf").write_text("hosts: files\n")
    # The even machines know their own names only as Debian does.
    is_even = int(host[-1]) % 2 == 0
    own = {host: "127.0.1.1"} if is_even else {}
    file_of(host, "/etc/hosts").write_text(names(ADDRESSES | own))
    mounts = "".join(f"mount --bind {file_of(host, path)} {path}; " for path in PRIVATE)
    words = ["unshare", "--net", "--mount", "sh", "-ec", f"{mounts}echo; exec sleep infinity"]
    process = subprocess.Popen(words, stdout=subprocess.PIPE)
    expect(process.stdout and process.stdout.readline(), f"{host} does not start")
    file_of(host, "pid").write_text(str(process.pid))
    shell(f"ip link add name {host} type veth peer name eth0 netns {process.pid}")
    shell(f"ip link set dev {host} master switch up")
    shell(f"ssh {host} 'ip link set lo up && ip link set eth0 up'")
    shell(f"ssh {host} ip address add {ADDRESSES[host]}/24 dev eth0")


def names(addresses: dict[str, str]) -> str:
    lines = (f"{address} {host}\n" for host, address in addresses.items())
    return "127.0.0.1 localhost\n" + "".join(lines)
