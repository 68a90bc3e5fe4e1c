"""The steps in the life of a cluster. Each follows a section of the guide."""

import gzip
import re
import secrets
import time
from functools import partial

import bucket
import laptop
from cluster import SECRETS, Cluster, certificate
from guide import Guide, delete_entry, description, edit
from laptop import Command, Operator, home
from machines import COMMANDS, MACHINES, USER, Machine
from shell import expect, shell, until

FOUNDERS = ["db1", "db2", "db3"]
DATA = "/var/lib/private/driftless"
# Systemd ignores the lines for /dev in the fstab of a container.
DISK = "/vdb"


def begin_anew(hosts: list[str]) -> None:
    for machine in MACHINES.values():
        machine.power_off()
    laptop.reinstall()
    for host in hosts:
        MACHINES[host].reinstall()


def expect_new_process(machine: Machine, old: int) -> None:
    expect(machine.node_process() not in (0, old), f"{machine.name} has no new process")


class Life:
    cluster: Cluster

    def __init__(self, guide: Guide, operator: Operator) -> None:
        self.guide = guide
        self.operator = operator

    def create(self) -> None:
        """The first `apply` is refused for each thing that the machines lack."""
        begin_anew(FOUNDERS)
        commands, trial = self.guide.blocks("Start the cluster", "sh", "sh")
        init, apply = commands.splitlines()
        self.operator.follow(init)
        self.cluster = Cluster(self.operator, list(FOUNDERS))

        db2, db3 = MACHINES["db2"], MACHINES["db3"]
        [block] = self.guide.blocks("Give the data a volume", "text")
        *preparations, mount = re.sub(r"/dev/\w+", DISK, block).splitlines()
        db2.plug_in_disk(DISK)
        db2.run("\n".join(preparations))
        self.cluster.expect_refusal(apply, "db2", DATA)
        db2.run(mount)

        for protocol in ["tcp", "udp"]:
            chain = f"type filter hook input priority 0; {protocol} dport 16379 drop;"
            db3.run(f"nft 'table inet wall {{ chain input {{ {chain} }}; }}'")
            self.cluster.expect_refusal(apply, "db3", "16379", protocol.upper())
            db3.run("nft delete table inet wall")

        self.operator.follow(apply)
        printed = self.operator.follow(trial)
        expect(printed.startswith("OK\n") and "no problems" in printed, printed)
        self.check_unit()
        self.reload_haproxy()
        self.cluster.applications.restart()

    def check_unit(self) -> None:
        machine = MACHINES["db2"]
        for line in machine.run("systemd-analyze verify driftless.service").splitlines():
            # Systemd before 254 ignores these two, as the unit says.
            is_known = "'RestartSteps'" in line or "'RestartMaxDelaySec'" in line
            expect(is_known or "driftless" not in line, line)
        process = machine.run(f"cat /proc/{machine.node_process()}/status")
        expect("Seccomp:\t2" in process and "Uid:\t0\t" not in process, process)
        machine.run(f"mountpoint {DATA}; test -s {DATA}/node.toml")

    def reload_haproxy(self) -> None:
        [commands] = self.guide.blocks("Connect applications", "sh")
        complaints = self.operator.follow(commands)
        expect(not complaints, f"HAProxy complains: {complaints}")

    def setting(self) -> None:
        block, commands = self.guide.blocks("Change a setting", "toml", "sh")
        before = self.cluster.processes()
        edit(block)
        self.operator.follow(commands)
        expect(self.cluster.processes() == before, "a node has restarted")
        self.cluster.settings["maxmemory-policy"] = "allkeys-lru"

    def backups(self) -> None:
        block, commands = self.guide.blocks("Send backups to S3", "toml", "sh")
        for name, value in bucket.VARIABLES.items():
            block = block.replace(f'{name} = "..."', f'{name} = "{value}"')
        edit(f'[settings]\ns3-endpoint = "{bucket.ENDPOINT}"')
        edit("[settings]\nbackup-every-s = 3\nbackup-keep = 1000")
        edit(block)
        self.operator.follow(commands)
        self.cluster.has_bucket = self.cluster.has_frequent_backups = True

    def secret(self, name: str) -> None:
        block, change, revoke = self.guide.blocks("Change a secret", "toml", "sh", "sh")
        value = secrets.token_hex(16)
        edit(re.sub(r'[\w-]+ = ".*"', f'{name} = "{value}"', block))
        self.operator.follow(change)
        self.cluster.valid[name].append(value)
        # The applications still have the old password, and this runs `apply` once more.
        self.cluster.check()
        if name != "application-password":
            self.operator.follow(revoke)
            self.cluster.revoke_previous(name)
            return
        self.cluster.applications.restart()
        straggler = self.cluster.connect(self.cluster.hosts[-1], "app", self.cluster.valid[name][0])
        number = str(straggler.client_id())
        self.operator.follow(revoke)
        self.cluster.revoke_previous(name)
        clients = self.cluster.connect(self.cluster.hosts[-1]).client_list()
        expect(all(it["id"] != number for it in clients), "a revoked password keeps its connection")

    def renew(self) -> None:
        [commands] = self.guide.blocks("Renew certificates", "sh")
        before = self.cluster.processes()
        shown = {host: certificate(host) for host in self.cluster.hosts}
        self.operator.follow(commands)
        for host, old in shown.items():
            expect(certificate(host) != old, f"{host} has its old certificate")
        expect(self.cluster.processes() == before, "a node has restarted")

    def crash(self) -> None:
        """Open links outlast a renewal, so only a restart shows that new certificates fit."""
        for machine in self.cluster.machines():
            before = machine.node_process()
            machine.run("systemctl kill --signal=KILL driftless")
            until("systemd restarts the node", partial(expect_new_process, machine, before))
            until("the cluster is well", self.cluster.check_status)

    def volume(self) -> None:
        """A machine boots without its volume, and gets it back later."""
        db2 = MACHINES["db2"]
        db2.power_off()
        db2.file(DISK).rename(db2.file("/unplugged"))
        db2.boot()
        db2.run("! systemctl start driftless")
        self.cluster.expect_refusal("driftless apply", "db2", DATA)
        expect(not list(db2.file(DATA).iterdir()), "the node has written below its volume")
        db2.run(f"mv /unplugged {DISK}; mount {DATA}")
        self.operator.follow("driftless apply")

    def sudo_password(self) -> None:
        """The operator mistypes the password, and then types it once for all machines."""
        password = secrets.token_hex(8)
        hashed = shell(f"openssl passwd -6 {password}").strip()
        for machine in self.cluster.machines():
            machine.file("/etc/shadow").write_text(f"root:*:1::::::\n{USER}:{hashed}:1::::::\n")
            machine.run("sed -i s/NOPASSWD:/PASSWD:/ /etc/sudoers")
        self.cluster.expect_refusal("driftless apply", "sudo needs a password")
        terminal = Command("script -qec 'driftless apply --yes --renew' /dev/null", {})

        def expect_prompts(count: int) -> None:
            expect(terminal.printed().count("Password for sudo") == count, terminal.printed())

        for count, typed in enumerate(["wrong", password], start=1):
            until("apply asks", partial(expect_prompts, count))
            terminal.type(typed)
        expect(password not in terminal.wait() + COMMANDS.read_text(), "the password shows")
        for machine in self.cluster.machines():
            machine.run("sed -i s/PASSWD:/NOPASSWD:/ /etc/sudoers")

    def refusals(self) -> None:
        path = home("cluster/init.toml")
        self.operator.run("cp -a cluster older")
        first = Command("driftless apply --renew", {})
        until("apply asks", lambda: expect("Go on?" in first.printed(), first.printed()))
        for folder in ["cluster", "older"]:
            printed = self.operator.run(f"driftless apply --dir {folder}", expected_status=1)
            expect("another" in printed.lower(), f"a second run at once says: {printed}")
        first.type("y")
        first.wait()
        self.cluster.expect_refusal("driftless apply --dir older", "revision")
        self.operator.run("rm -r older")

        right = path.read_text()
        path.write_text(right.replace('host = "db3"', 'host = "db33"'))
        self.cluster.expect_refusal("driftless apply", "db33")
        path.write_text(right)
        delete_entry("db3")
        self.cluster.expect_refusal("driftless apply", "--remove db3")
        if len(self.cluster.hosts) == len(FOUNDERS):
            self.cluster.expect_refusal("driftless apply --remove db3", "factor")
        path.write_text(right)
        edit('[settings]\nmaxmemory-policy = "allkeys-lur"')
        self.cluster.expect_refusal("driftless apply", "maxmemory-policy")
        path.write_text(right)
        before = self.cluster.state()
        self.operator.run("driftless apply --renew --dry-run")
        self.cluster.expect_state(before)

    def add(self, *hosts: str) -> None:
        block, commands = self.guide.blocks("Add a machine", "toml", "sh")
        before = self.cluster.processes()
        # This client of HAProxy is silent meanwhile.
        silent = self.cluster.connect("localhost", port=6380).pubsub()
        silent.subscribe("news")
        silent.get_message(timeout=None)
        for host in hosts:
            MACHINES[host].reinstall()
            edit(block.replace("db4", host))
        self.operator.follow(commands)
        expect(self.cluster.processes() == before, "a node has restarted")
        self.cluster.hosts += hosts
        self.cluster.connect(hosts[-1]).publish("news", "late")
        expect(silent.get_message(timeout=None)["data"] == "late", "a silent client is cut")
        self.reload_haproxy()

    def reinstall(self) -> None:
        """The machine also gets another address. HAProxy has just been reloaded."""
        [commands] = self.guide.blocks("Reinstall a machine", "sh")
        machine = self.cluster.machines()[0]
        self.reload_haproxy()
        machine.reinstall()
        machine.move(f"192.0.2.{100 + machine.number}")
        self.operator.follow(commands)
        self.reload_haproxy()

    def replace(self) -> None:
        """The first three machines go. One of them is dead by then."""
        [commands] = self.guide.blocks("Retire a machine", "sh")
        self.add(*(host for host in ["db4", "db5", "db6"] if host not in self.cluster.hosts))
        self.cluster.check()
        delete_entry("db1")
        self.operator.follow(commands)
        self.cluster.hosts.remove("db1")
        self.cluster.check()
        MACHINES["db3"].power_off()
        delete_entry("db2")
        delete_entry("db3")
        self.operator.follow(commands.replace("db1", "db2,db3"))
        self.cluster.hosts = [host for host in self.cluster.hosts if host not in FOUNDERS]
        for machine in [MACHINES["db1"], MACHINES["db2"]]:
            expect(machine.node_process() == 0, f"the node of {machine.name} runs")
            machine.run(f"! systemctl is-enabled driftless && test -s {DATA}/node.toml")
            machine.run("! grep -rE 'PASSWORD|password|PRIVATE KEY' /etc/driftless")
        self.reload_haproxy()

    def lose_folder(self) -> None:
        [commands] = self.guide.blocks("Recover a lost folder", "sh")
        before = description()
        variables = home("cluster/application.env").read_text()
        self.operator.run("rm -r cluster")
        self.operator.follow(commands.replace("db2", self.cluster.hosts[1]))
        expect(description() | {"revision": 0} == before | {"revision": 0}, "init.toml differs")
        expect(home("cluster/application.env").read_text() == variables, "application.env differs")
        self.cluster.check()
        self.operator.follow("driftless apply --new-authority")
        self.reload_haproxy()
        self.cluster.applications.restart()
        self.renew()

    def restore(self) -> None:
        """The backup is older than the last change of two passwords."""
        [commands] = self.guide.blocks("Restore after a total loss", "sh")
        if not self.cluster.has_bucket:
            self.backups()
        applications = self.cluster.applications
        applications.check()
        before_backup = set(applications.acknowledged)
        backup = self.cluster.fresh_backup()
        for name in SECRETS[:2]:
            self.secret(name)
        self.cluster.check()

        for machine in self.cluster.machines():
            machine.power_off()
        for machine in self.cluster.machines():
            machine.reinstall()
        lost_at = time.time()
        self.cluster.expect_refusal("driftless apply", "--restore")
        self.operator.follow(re.sub(r"s3://\S+", f"s3://{backup}", commands))

        applications.check(had_outage=True)
        saved = set(gzip.decompress(bucket.OBJECTS[backup].content).decode("latin-1").split())
        expect(before_backup <= saved, "the backup lacks acknowledged writes")
        applications.acknowledged = {
            word: at
            for word, at in applications.acknowledged.items()
            if word in saved or at > lost_at
        }
