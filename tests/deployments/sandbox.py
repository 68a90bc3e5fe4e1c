"""A stand-in for a Docker engine, which needs root.

It follows the last stage of a Dockerfile in an empty folder, with the `/usr` of this machine in
place of the base image. A container has namespaces of its own for mounts, processes and the
network.
"""

import json
import os
import signal
import subprocess
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from shlex import quote

from programs import PATIENCE_S, Failure, expect, run, showing_logs, until

PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
# An address of each container. Connections to it do not count as local.
OUTSIDE = "192.0.2.1"
SETTINGS = "ARG", "CMD", "ENTRYPOINT", "EXPOSE", "HEALTHCHECK", "STOPSIGNAL", "USER", "VOLUME"


class Network:
    """A bridge in a namespace of its own, so that nothing reaches this machine's network."""

    def __init__(self, holder: int) -> None:
        self.namespace = f"/proc/{holder}/ns/net"
        self.ports = 0

    def plug_in(self, address: str) -> str:
        """The lines with which a container gets its `eth0`."""
        self.ports += 1
        return f"""
            ip link add eth0 type veth peer name port{self.ports} netns {self.namespace}
            nsenter --net={self.namespace} ip link set port{self.ports} master bridge0 up
            ip address add {address}/24 dev eth0
            ip link set eth0 up"""


@contextmanager
def network() -> Iterator[Network]:
    script = "ip link add bridge0 up type bridge; echo; exec cat"
    words = "unshare", "--net", "sh", "-ec", script
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        expect(holder.stdout and holder.stdout.readline(), "this machine has no bridges")
        yield Network(holder.pid)


@dataclass
class Service:
    """The keys of a service in a Compose file."""

    volume: Path
    command: Sequence[str] = ()
    environment: Mapping[str, str] = field(default_factory=dict)
    user: int | None = None
    drops_capabilities: bool = False
    input: str = ""
    # Further files and folders of this machine, by their paths in the container.
    mounts: Mapping[str, Path] = field(default_factory=dict)
    working_dir: str | None = None
    is_read_only: bool = False
    # Its network, and its address there.
    network: tuple[Network, str] | None = None
    name: str = "container"


class Running:
    """A container, known by the process that holds its namespaces."""

    def __init__(self, holder: subprocess.Popen[bytes], prefix: Sequence[str], log: Path) -> None:
        self.holder = holder
        self.prefix = prefix
        self.log = log

    def await_line(self, words: str) -> None:
        until(f"it logs {words!r}", lambda: expect(words in self.log.read_text(), "not yet"))

    def execute(self, line: str) -> str:
        """Runs a line of the shell, as `docker exec` and a health check do."""
        enter = ["nsenter", f"--target={self._first()}", "--mount", "--net", "--pid", "--root"]
        return run(*enter, "--wd", *self.prefix, "sh", "-c", line, variables={"PATH": PATH}).strip()

    def change_address(self, address: str) -> None:
        """As `docker network disconnect` and `connect` do."""
        line = f"ip address flush dev eth0; ip address add {address}/24 dev eth0"
        run("nsenter", f"--target={self._first()}", "--net", "sh", "-ec", line)

    def status(self, name: str) -> str:
        """The first word of a field in the status of process 1."""
        lines = Path(f"/proc/{self._first()}/status").read_text().splitlines()
        return next(line.split()[1] for line in lines if line.startswith(f"{name}:"))

    def stop(self, how: signal.Signals = signal.SIGTERM) -> int:
        """Returns the exit code. All processes of the container end with the first."""
        os.kill(self._first(), how)
        until("the container ends", lambda: expect(self.holder.poll() is not None, "it runs"))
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
        """`of_stages` has the files and folders that `COPY --from` takes."""
        expect(os.geteuid() == 0, "this check needs root, because it changes users and mounts")
        self.store = store
        self.root = store / "root"
        self.settings = {"WORKDIR": "/"}
        self.variables: dict[str, str] = {}
        self._make_base()
        stage = dockerfile.read_text().replace("\\\n", " ").rpartition("\nFROM ")[2]
        for line in stage.splitlines()[1:]:
            name, _, rest = line.partition(" ")
            if name == "RUN":
                run(*self._isolated(None), "sh", "-c", rest, variables={"PATH": PATH})
            elif name == "COPY":
                self._copy(rest.split(), dockerfile, of_stages)
            elif name == "ENV":
                self.variables |= (pair.partition("=")[::2] for pair in rest.split())
            elif name in (*SETTINGS, "WORKDIR"):
                self.settings[name] = rest
            elif name not in ("", "#"):
                raise Failure(f"the sandbox does not know {name}")

    def new_volume(self, path: str = "/data") -> Path:
        """Docker gives it the owner and the mode that its path has in the image."""
        volume = Path(tempfile.mkdtemp(dir=self.store))
        original = self._file(path).stat()
        os.chown(volume, original.st_uid, original.st_gid)
        volume.chmod(original.st_mode)
        return volume

    def output(self, service: Service) -> str:
        """Runs a container that ends by itself."""
        return run(*self._command(service), variables={"PATH": PATH}).strip()

    @contextmanager
    def running(self, service: Service) -> Iterator[Running]:
        words, variables = self._command(service), {"PATH": PATH}
        path = self.store / f"{service.name}.log"
        with (
            path.open("w") as log,
            subprocess.Popen(
                words, env=variables, stdin=subprocess.PIPE, stdout=log, stderr=log
            ) as holder,
            showing_logs(self.store),
        ):
            container = Running(holder, self._prefix(service), path)
            try:
                assert holder.stdin
                holder.stdin.write(service.input.encode())
                holder.stdin.close()
                yield container
            finally:
                if holder.poll() is None:
                    container.stop(signal.SIGKILL)

    def _make_base(self) -> None:
        for name in ("dev", "etc", "local", "proc", "tmp", "usr", "../changed", "../work"):
            (self.root / name).mkdir(parents=True)
        for name in ("bin", "lib", "lib64", "sbin"):
            (self.root / name).symlink_to(f"usr/{name}")
        (self.root / "tmp").chmod(0o1777)
        (self.root / "etc/passwd").write_text("root:x:0:0::/root:/bin/sh\n")
        (self.root / "etc/group").write_text("root:x:0:\n")

    def _file(self, path: str) -> Path:
        # This machine's /usr hides that of the root folder.
        return self.root / path.removeprefix("/usr").lstrip("/")

    def _copy(self, words: Sequence[str], dockerfile: Path, of_stages: Mapping[str, Path]) -> None:
        options = dict(word.partition("=")[::2] for word in words if word.startswith("--"))
        *names, path = words[len(options) :]
        for name in names:
            source = of_stages[name] if "--from" in options else dockerfile.with_name(name)
            for each in source.iterdir() if source.is_dir() else [source]:
                own_name = each.name if source.is_dir() else Path(name).name
                target = self._file(path + own_name if path.endswith("/") else path)
                target.parent.mkdir(parents=True, exist_ok=True)
                run("cp", "--recursive", "--preserve=mode", each, target)
                run("chown", "--recursive", options.get("--chown", "0:0"), target)

    def _prefix(self, service: Service) -> list[str]:
        """The words that give a command the user, the folder and the variables of a container."""
        user = self.settings.get("USER") if service.user is None else f"{service.user}:0"
        words = []
        if service.drops_capabilities:
            words += ["--bounding-set=-all", "--inh-caps=-all"]
        if user:
            uid, gid = user.split(":")
            words += [f"--reuid={uid}", f"--regid={gid}", "--clear-groups"]
        words += ["env", f"--chdir={service.working_dir or self.settings['WORKDIR']}"]
        variables = self.variables | dict(service.environment)
        return ["setpriv", *words, *(f"{name}={value}" for name, value in variables.items())]

    def _command(self, service: Service) -> list[str]:
        words = self._isolated(service) + self._prefix(service)
        words += json.loads(self.settings["ENTRYPOINT"])
        return [*words, *(service.command or json.loads(self.settings["CMD"]))]

    def _isolated(self, service: Service | None) -> list[str]:
        """The words that run a command in a container, or in a step of the build."""
        # Overlays take their paths from the working directory.
        layers = "lowerdir=../changed:/usr"
        if not service:
            layers = "lowerdir=/usr,upperdir=../changed,workdir=../work"
        lines = [
            f"mount --bind {quote(str(self.root))} {quote(str(self.root))}",
            f"cd {quote(str(self.root))}",
            f"mount -t overlay -o {layers} overlay usr",
            "mount --bind local usr/local",
            "mount --rbind /dev dev",
            "mount -t proc proc proc",
            "ip link set lo up",
            f"ip address add {OUTSIDE}/32 dev lo",
            *(self._steps_of(service) if service else []),
            "umask 022",
            'exec chroot . "$@"',
        ]
        unshare = ["unshare", "--mount", "--net", "--pid", "--fork"]
        return [*unshare, "sh", "-ec", "\n".join(lines), "sh"]

    def _steps_of(self, service: Service) -> Iterator[str]:
        for path, source in {"/data": service.volume, **service.mounts}.items():
            target = self._file(path)
            (target if source.is_dir() else target.parent).mkdir(parents=True, exist_ok=True)
            target.touch()
            yield f"mount --bind {quote(str(source))} {quote(str(target))}"
        if service.network:
            bridge, address = service.network
            yield bridge.plug_in(address)
        if service.is_read_only:
            yield "mount -o remount,bind,ro ."
