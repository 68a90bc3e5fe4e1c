"""What the test expects of the cluster, and the checks that follow each step."""

import json
import re
import socket
import ssl
import time
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any

from redis import AuthenticationError, Redis
from redis.backoff import NoBackoff
from redis.retry import Retry

import bucket
from clients import Applications
from guide import description
from laptop import Operator, home
from machines import COMMANDS, HOME, LAPTOP, MACHINES, Machine
from shell import expect, until

SECRETS = ["password", "application-password", "cluster-secret", "metrics-token"]
USERS = {"password": "default", "application-password": "app"}
TIMEOUT_S = 20
# Notes of `status` that name no fault.
ADVICE = re.compile("holds? no keys|ring upgrade")


class Cluster:
    def __init__(self, operator: Operator, hosts: list[str]) -> None:
        self.operator = operator
        self.hosts = hosts
        self.applications = Applications(operator)
        # For each secret, the values that must work, with the newest one last.
        self.valid = {name: [description()["secrets"][name]] for name in SECRETS}
        self.revoked: dict[str, list[str]] = {name: [] for name in SECRETS}
        # What CONFIG GET must say on each node.
        self.settings: dict[str, str] = {}
        self.has_frequent_backups = False
        self.has_bucket = False

    def machines(self) -> list[Machine]:
        return [MACHINES[host] for host in self.hosts]

    def processes(self) -> dict[str, int]:
        return {machine.name: machine.node_process() for machine in self.machines()}

    def status(self) -> dict[str, Any]:
        status: dict[str, Any] = json.loads(self.operator.start("driftless status --json").wait())
        return status

    def connect(
        self, host: str, user: str = "default", password: str = "", port: int = 6379
    ) -> Any:
        return Redis(
            host,
            port,
            username=user,
            password=password or self.valid["password"][-1],
            ssl=True,
            ssl_ca_certs=str(home("cluster/ca.pem")),
            socket_timeout=TIMEOUT_S,
            retry=Retry(NoBackoff(), 0),
            decode_responses=True,
        )

    def revoke_previous(self, name: str) -> None:
        self.revoked[name] += self.valid[name][:-1]
        del self.valid[name][:-1]

    def check(self) -> None:
        pauses = self.applications.check()
        self.check_writes()
        until("status is right", self.check_status)
        for machine in self.machines():
            self.check_secrets(machine)
            for name, value in self.settings.items():
                found = self.connect(machine.name).config_get(name)
                expect(found == {name: value}, f"{machine.name} has {found}, not {value}")
        self.check_scrapes()
        self.fresh_backup()
        self.check_nothing_to_do()
        self.check_leaks()
        print(f"  {len(self.applications.acknowledged)} writes kept; longest pauses: {pauses}")

    def check_writes(self) -> None:
        acknowledged = set(self.applications.acknowledged)
        for host in self.hosts:
            lost = acknowledged - self.connect(host).smembers("written")
            expect(not lost, f"{host} lacks {len(lost)} of {len(acknowledged)} acknowledged writes")

    def check_status(self) -> None:
        status = self.status()
        states = sorted((node["host"], node["state"]) for node in status["nodes"])
        expect(states == [(host, "alive") for host in sorted(self.hosts)], f"nodes: {states}")
        expect(status["replication_factor"] == 3, f"{status['replication_factor']} replicas")
        remarks = status["problems"] + [it for it in status["notes"] if not ADVICE.search(it)]
        expect(not remarks, f"status says {remarks}")

    def check_secrets(self, machine: Machine) -> None:
        for name in SECRETS:
            for age, value in enumerate(self.valid[name]):
                works = self.accepts(machine, name, value)
                expect(works, f"{machine.name} refuses the valid {name} number {age}")
            for value in self.revoked[name]:
                works = self.accepts(machine, name, value)
                expect(not works, f"{machine.name} accepts a revoked {name}")

    def accepts(self, machine: Machine, name: str, value: str) -> bool:
        if name == "metrics-token":
            return scrape(f"https://{machine.name}:8001", value)
        if name == "cluster-secret":
            # A node takes the secrets of other nodes only from its settings.
            variables = machine.run(f"cat /proc/{machine.node_process()}/environ").split("\0")
            return any(variable.endswith(f"_SECRET={value}") for variable in variables)
        try:
            return bool(self.connect(machine.name, USERS[name], value).ping())
        except AuthenticationError:
            return False

    def check_scrapes(self) -> None:
        job = dict(re.findall(r"(\w+): (.+)", home("cluster/prometheus.yaml").read_text()))
        targets = json.loads(job["targets"])
        expect(job["ca_file"] == "ca.pem", f"Prometheus trusts {job['ca_file']}")
        expect(sorted(targets) == [f"{it}:8001" for it in sorted(self.hosts)], f"it has {targets}")
        for target in targets:
            token = json.loads(job["credentials"])
            expect(scrape(f"{job['scheme']}://{target}", token), f"{target} refuses Prometheus")

    def fresh_backup(self) -> str:
        """Waits for a backup that begins after this moment. Returns the name of its file."""
        now = time.time()
        moment = time.strftime("%Y%m%dT%H%M%S", time.gmtime(now)) + f".{int(now % 1 * 1000):03}"
        if not self.has_frequent_backups:
            self.connect(self.hosts[0]).bgsave()
        found: list[str] = []

        def look() -> None:
            if self.has_bucket:
                files = list(bucket.OBJECTS)
            else:
                folders = (it.file("/var/lib/private/driftless-backups") for it in self.machines())
                files = [str(file) for folder in folders for file in folder.glob("*.resp.gz")]
            found.extend(file for file in files if file.rpartition("-")[2] > moment)
            expect(found, f"there are only {files[-3:]}")

        until("a backup is fresh", look)
        return found[0]

    def check_nothing_to_do(self) -> None:
        before = self.state()
        printed = self.operator.run("driftless apply")
        expect(re.search("^Nothing to do", printed, re.MULTILINE), f"apply has work:\n{printed}")
        self.expect_state(before)

    def expect_refusal(self, script: str, *words: str) -> None:
        """The command fails with these words, and changes nothing."""
        before = self.state()
        printed = self.operator.run(script, expected_status=1)
        expect(all(it in printed for it in words), f"{script} does not say {words}:\n{printed}")
        self.expect_state(before)

    def state(self) -> dict[str, object]:
        """The processes of the nodes, their files, and init.toml."""
        state: dict[str, object] = {"init.toml": home("cluster/init.toml").read_text()}
        for machine in filter(Machine.is_on, self.machines()):
            state[f"the process of {machine.name}"] = machine.node_process()
            for file in files_in(machine.file("/etc/driftless")):
                state[str(file)] = file.read_bytes()
        return state

    def expect_state(self, before: dict[str, object]) -> None:
        after = self.state()
        changed = [name for name in before | after if before.get(name) != after.get(name)]
        expect(not changed, f"these have changed: {changed}")

    def check_leaks(self) -> None:
        """Secrets are only in the folder, and in files that only root may read."""
        places = {"a command line": COMMANDS.read_bytes(), "output": self.operator.printed.encode()}
        for machine in [LAPTOP, *self.machines()]:
            places[f"the log of {machine.name}"] = machine.run("journalctl --output cat").encode()
            for file in files_in(*map(machine.file, [HOME, "/root", "/tmp", "/var/tmp"])):
                if not file.is_relative_to(home("cluster")) and file.parent.name != ".ssh":
                    places[str(file)] = file.read_bytes()
            for file in files_in(machine.file("/etc/driftless")):
                if file.stat().st_mode & 0o077:
                    places[str(file)] = file.read_bytes()
        secrets = {name: self.valid[name] + self.revoked[name] for name in SECRETS}
        revoked = [value.encode() for values in self.revoked.values() for value in values]
        for file in files_in(home("cluster"), *(it.file("/etc/driftless") for it in self.machines())):
            expect(not any(it in file.read_bytes() for it in revoked), f"{file} has a revoked secret")
        secrets["the key of the bucket"] = [bucket.VARIABLES["AWS_SECRET_ACCESS_KEY"]]
        secrets["a private key"] = ["PRIVATE KEY-----"]
        for place, content in places.items():
            for name, values in secrets.items():
                expect(not any(it.encode() in content for it in values), f"{name} is in {place}")


def files_in(*folders: Path) -> list[Path]:
    return [file for folder in folders for file in folder.rglob("*") if file.is_file()]


def trust() -> ssl.SSLContext:
    context = ssl.create_default_context(cafile=home("cluster/ca.pem"))
    # This is the default from Python 3.13 on.
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    return context


def certificate(host: str) -> bytes | None:
    plain = socket.create_connection((host, 6379), timeout=TIMEOUT_S)
    with trust().wrap_socket(plain, server_hostname=host) as secured:
        return secured.getpeercert(binary_form=True)


def scrape(node: str, token: str) -> bool:
    """Whether the node gives its metrics for this token."""
    request = urllib.request.Request(
        f"{node}/metrics", headers={"Authorization": f"Bearer {token}"}
    )
    try:
        with urllib.request.urlopen(request, context=trust(), timeout=TIMEOUT_S) as reply:
            return b"driftless_certificate_expiry" in reply.read()
    except urllib.error.HTTPError as error:
        expect(error.code == 401, f"{node} answers with {error.code}")
        return False
