"""A stand-in for a Docker engine, which needs root.

It follows a Dockerfile in an empty folder, with the `/usr` of this machine in place of the base
image. A container has namespaces of its own for mounts, processes and the network.
"""

import json
import os
import shutil
import signal
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from programs import PATIENCE_S, Failure, expect, run, showing_logs

PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
# An address of each container. Connections to it do not count as local.
OUTSIDE = "192.0.2.1"
# Its arguments are the root folder, the volume or nothing, and the command.
SET_UP = f"""
mount --bind -o ro /usr "$1/usr"
mount --bind "$1/local" "$1/usr/local"
mount --rbind /dev "$1/dev"
mount -t proc proc "$1/proc"
[ -z "$2" ] || mount --bind "$2" "$1/data"
ip link set lo up
ip address add {OUTSIDE}/32 dev lo
root=$1
shift 2
umask 022
exec chroot "$root" "$@"
"""


@dataclass
class Service:
    """The keys of a service in a Compose file."""

    volume: Path
    command: Sequence[str] = ()
    environment: Mapping[str, str] = field(default_factory=dict)
    user: int | None = None
    drops_capabilities: bool = False
    input: str = ""


class Running:
    """A container, known by the process that holds its namespaces."""

    def __init__(self, holder: subprocess.Popen[bytes]) -> None:
        self.holder = holder

    def execute(self, line: str) -> str:
        """Runs a line of the shell, as a health check does."""
        enter = ["nsenter", f"--target={self._first()}", "--mount", "--net", "--pid", "--root"]
        return run(*enter, "--wd", "sh", "-c", line, variables={"PATH": PATH}).strip()

    def status(self, name: str) -> str:
        """The first word of a field in the status of process 1."""
        lines = Path(f"/proc/{self._first()}/status").read_text().splitlines()
        return next(line.split()[1] for line in lines if line.startswith(f"{name}:"))

    def stop(self, how: signal.Signals = signal.SIGTERM) -> int:
        """Returns the exit code. All processes of the container end with the first."""
        os.kill(self._first(), how)
        return self.holder.wait(PATIENCE_S)

    def _first(self) -> int:
        expect(self.holder.poll() is None, "the container has ended")
        pid = self.holder.pid
        children = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
        expect(children, "the container has no process")
        return int(children[0])


class Image:
    """The files and the settings that a Dockerfile gives."""

    def __init__(self, dockerfile: Path, store: Path, of_stages: Mapping[str, Path]) -> None:
        """`of_stages` has the files that `COPY --from` takes."""
        expect(os.geteuid() == 0, "this check needs root, because it changes users and mounts")
        self.root = store / "root"
        self.log = store / "container.log"
        self.settings: dict[str, str] = {}
        self._make_base()
        for line in dockerfile.read_text().replace("\\\n", " ").splitlines():
            name, _, rest = line.partition(" ")
            if name == "RUN":
                run(*self._isolated(None), "sh", "-c", rest, variables={"PATH": PATH})
            elif name == "COPY" and rest.startswith("--from="):
                _, source, folder = rest.split()
                self.copy(of_stages[source], folder + Path(source).name)
            elif name == "COPY":
                *sources, folder = rest.split()
                for source in sources:
                    self.copy(dockerfile.with_name(source), folder + source)
            elif name in ("ARG", "FROM", "WORKDIR", "VOLUME", "EXPOSE", "ENTRYPOINT", "CMD"):
                self.settings[name] = rest
            elif name not in ("", "#"):
                raise Failure(f"the sandbox does not know {name}")

    def copy(self, source: Path, path: str) -> None:
        # This machine's /usr hides that of the root folder.
        target = self.root / path.removeprefix("/usr").lstrip("/")
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(source, target)

    def output(self, service: Service) -> str:
        """Runs a container that ends by itself."""
        return run(*self._command(service), variables={"PATH": PATH}).strip()

    @contextmanager
    def running(self, service: Service) -> Iterator[Running]:
        words, variables = self._command(service), {"PATH": PATH}
        with (
            self.log.open("w") as log,
            subprocess.Popen(
                words, env=variables, stdin=subprocess.PIPE, stdout=log, stderr=log
            ) as holder,
            showing_logs(self.log.parent),
        ):
            try:
                assert holder.stdin
                holder.stdin.write(service.input.encode())
                holder.stdin.close()
                yield Running(holder)
            finally:
                if holder.poll() is None:
                    Running(holder).stop(signal.SIGKILL)

    def _make_base(self) -> None:
        for name in ("dev", "etc", "local", "proc", "usr"):
            (self.root / name).mkdir(parents=True)
        for name in ("bin", "lib", "lib64", "sbin"):
            (self.root / name).symlink_to(f"usr/{name}")
        (self.root / "etc/passwd").write_text("root:x:0:0::/root:/bin/sh\n")
        (self.root / "etc/group").write_text("root:x:0:\n")

    def _command(self, service: Service) -> list[str | Path]:
        words = self._isolated(service.volume)
        if service.user is not None:
            words += ["setpriv", f"--reuid={service.user}", "--regid=0", "--clear-groups"]
        if service.drops_capabilities:
            words += ["setpriv", "--bounding-set=-all", "--inh-caps=-all"]
        words += ["env", f"--chdir={self.settings['WORKDIR']}"]
        words += [f"{name}={value}" for name, value in service.environment.items()]
        words += json.loads(self.settings["ENTRYPOINT"])
        return [*words, *(service.command or json.loads(self.settings["CMD"]))]

    def _isolated(self, volume: Path | None) -> list[str | Path]:
        unshare = ["unshare", "--mount", "--net", "--pid", "--fork"]
        return [*unshare, "sh", "-ec", SET_UP, "sh", self.root, volume or ""]
