"""Empty machines in namespaces, each with systemd, sshd and sudo, and the network between them."""

import os
import shutil
import signal
from pathlib import Path

from shell import HERE, WORK, expect, shell, until

# The operator has this account on all machines.
USER = "ops"
HOME = f"/home/{USER}"
# Every command line of every machine. See trace.c.
COMMANDS = Path("/run/trace/commands")
TRACER = "/run/trace/trace.so"
SYSTEMD = "/usr/lib/systemd"

DIRECTORIES = """dev etc/pam.d etc/ssh etc/systemd/system mnt opt proc root run sys usr var/lib var/log
    own/generators own/local/bin own/units/multi-user.target.wants"""
FILES = {
    "etc/passwd": f"""root:x:0:0::/root:/bin/sh
sshd:x:100:65534::/run/sshd:/usr/sbin/nologin
{USER}:x:60123:60123::{HOME}:/bin/bash
""",
    "etc/group": f"root:x:0:\ntty:x:5:\nnogroup:x:65534:\n{USER}:x:60123:\n",
    "etc/shadow": f"root:*:1::::::\n{USER}:*:1::::::\n",
    "etc/nsswitch.conf": "passwd: files\ngroup: files\nshadow: files\nhosts: files\n",
    "etc/ld.so.preload": f"{TRACER}\n",
    "etc/fstab": "",
    "etc/pam.d/other": """auth required pam_unix.so nodelay
account required pam_permit.so
session required pam_permit.so
""",
    # This is the path of Red Hat's sudo, which lacks /usr/local/bin.
    "etc/sudoers": f"""Defaults secure_path=/sbin:/bin:/usr/sbin:/usr/bin, !fqdn
{USER} ALL=(ALL) NOPASSWD: ALL
""",
    "etc/ssh/sshd_config": """HostKey /etc/ssh/key
PermitRootLogin no
PasswordAuthentication no
Subsystem sftp internal-sftp
""",
    "own/units/sshd.service": """[Unit]
Wants=systemd-journald.service
[Service]
ExecStart=/usr/sbin/sshd -D -e
RuntimeDirectory=sshd
""",
}


class Machine:
    """A machine whose disk is a directory."""

    def __init__(self, name: str, number: int) -> None:
        self.name = name
        self.number = number
        self.address = f"192.0.2.{number}"
        self.root = WORK / "machines" / name
        self.parent_file = self.root.with_suffix(".pid")

    def file(self, path: str) -> Path:
        return self.root / path.lstrip("/")

    def is_on(self) -> bool:
        return self.parent_file.exists()

    def console(self) -> list[str]:
        """The beginning of a command that root runs on this machine."""
        return ["nsenter", "--all", f"--target={self.first_process()}"]

    def run(self, script: str) -> str:
        return shell(script, self.console())

    def node_process(self) -> int:
        """The id that the node's process has on this machine, or 0."""
        return int(self.run("systemctl show --property MainPID --value driftless"))

    def reinstall(self) -> None:
        """Boots the machine with a new disk. It keeps its host key."""
        self.power_off()
        shutil.rmtree(self.root, ignore_errors=True)
        self.install()
        self.boot()

    def boot(self) -> None:
        cgroup = Path(os.environ["CGROUP"]) / self.name
        cgroup.mkdir(exist_ok=True)
        # The test itself is in the network of the laptop.
        network = "" if self is LAPTOP else "unshare --net"
        shell(f"setsid --fork {network} sh {HERE}/boot.sh {self.root} {cgroup} >>{WORK}/boots 2>&1")
        until(f"{self.name} boots", self.expect_sshd)
        if network:
            # The others remember the hardware address.
            peer = f"eth0 address 02:00:00:00:00:{self.number:02x} netns {self.first_process()}"
            shell(f"ip link add name {self.name} type veth peer name {peer}")
            shell(f"ip link set dev {self.name} master switch up")
            self.run(f"ip link set eth0 up; ip address add {self.address}/24 dev eth0")

    def power_off(self) -> None:
        if not self.is_on():
            return
        if self is not LAPTOP:
            shell(f"ip link delete dev {self.name}")
        first = self.first_process()
        os.kill(first, signal.SIGKILL)
        until(f"{self.name} is off", lambda: expect(not Path(f"/proc/{first}").exists(), "it runs"))
        self.parent_file.unlink()
        shell(f"find $CGROUP/{self.name} -mindepth 1 -depth -type d -delete")

    def move(self, address: str) -> None:
        """Gives the machine another address, which all machines then find under its name."""
        self.run(f"ip address del {self.address}/24 dev eth0; ip address add {address}/24 dev eth0")
        self.address = address
        write_hosts()

    def plug_in_disk(self, path: str) -> None:
        """Adds a block device with an empty ext4. A mount outside keeps it until the test ends."""
        shell(f"""cd "$(mktemp -d -p {WORK})"
            truncate -s 2G image; mkfs.ext4 -q image; mkdir kept; mount -o loop image kept
            cp -a "$(findmnt --noheadings --output SOURCE kept)" {self.file(path)}""")

    def first_process(self) -> int:
        return int(shell(f"pgrep --parent {self.parent_file.read_text()}"))

    def expect_sshd(self) -> None:
        first = Path(f"/proc/{self.first_process()}")
        problems = (WORK / "boots").read_text()
        expect((first / "comm").read_text() == "systemd\n", f"systemd does not run: {problems}")
        expect(":0016 " in (first / "net/tcp").read_text(), f"port 22 is closed: {problems}")

    def install(self) -> None:
        for path in DIRECTORIES.split():
            self.file(path).mkdir(parents=True)
        for path, text in FILES.items():
            self.file(path).write_text(text)
        self.file("etc/hostname").write_text(f"{self.name}\n")
        write_hosts()
        shell(f"""cd {self.root}
            mkdir -m 1777 tmp var/tmp
            ln -s ../run var/run
            cp -a /bin /lib* /sbin .
            cp -a /etc/alternatives /etc/ld.so.cache /etc/os-release etc/
            cp {SYSTEMD}/system/*.target {SYSTEMD}/system/systemd-journald.s* own/units/
            cp {SYSTEMD}/system-generators/systemd-fstab-generator own/generators/
            ln -s ../sshd.service own/units/multi-user.target.wants/
            cp -p {WORK}/host_key etc/ssh/key
            install -D -m 644 {WORK}/user_key.pub .{HOME}/.ssh/authorized_keys
            chown -R 60123:60123 .{HOME}""")


LAPTOP = Machine("laptop", 254)
MACHINES = {f"db{number}": Machine(f"db{number}", number) for number in range(1, 10)}


def write_hosts() -> None:
    everyone = [LAPTOP, *MACHINES.values()]

    def text(reader: Machine) -> str:
        lines = ["127.0.0.1 localhost", f"{LAPTOP.address} s3.example.org"]
        for machine in everyone:
            # The even machines know their own names only as Debian does.
            is_local = machine is reader and machine.number % 2 == 0
            lines.append(f"{'127.0.1.1' if is_local else machine.address} {machine.name}")
        return "\n".join(lines) + "\n"

    (WORK / "hosts").write_text(text(LAPTOP))
    for machine in everyone:
        if machine.root.exists():
            machine.file("etc/hosts").write_text(text(machine))


def prepare() -> None:
    """Creates the switch, the keys of ssh, and the record of command lines."""
    write_hosts()
    shell(f"""cd {WORK}
        mount --bind hosts /etc/hosts
        mount -t tmpfs -o mode=755 tmpfs /run
        install -D -m 666 /dev/null {COMMANDS}
        cc -w -shared -fPIC -o {TRACER} {HERE}/trace.c
        ip link set lo up
        ip link add name switch address 02:00:00:00:00:fe type bridge
        ip link set switch up
        ip address add {LAPTOP.address}/24 dev switch
        ssh-keygen -q -t ed25519 -N '' -f host_key
        ssh-keygen -q -t ed25519 -N '' -f user_key""")
