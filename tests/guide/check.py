"""Runs the commands of the guide as they are written, while an application writes behind HAProxy.

tests/guide.sh starts this as an unprivileged user. `ssh`, `scp`, `sudo` and `systemctl` are
stand-ins; all else is real.
"""

import json
import os
import re
import socket
import sys
import time
import urllib.request
from functools import partial
from pathlib import Path

from application import Client, Writer, trust
from machines import ADDRESSES, WORK, Failure, create_all, expect, file_of, shell, until

FOUNDERS = ["db1", "db2", "db3"]
DRIFTLESS = "driftless {} --url cluster/connection.toml"
# A crash costs an election. This also allows for a debug build on a busy machine.
LONGEST_PAUSE_S = 10


class Guide:
    """The commands of the page, by their headings."""

    def __init__(self) -> None:
        self.scripts: dict[str, str] = {}
        for section in (WORK / "deploy.md").read_text().split("\n## ")[1:]:
            if blocks := re.findall(r"```sh\n(.*?)```", section, re.DOTALL):
                self.scripts[section.partition("\n")[0]] = "".join(blocks)

    def run(self, heading: str) -> str:
        begun = time.monotonic()
        printed = shell(self.scripts.pop(heading))
        print(f"{heading}: {time.monotonic() - begun:.0f} s")
        return printed


def expect_refusal(script: str, words: str) -> None:
    printed = shell(f"{script} || echo refused")
    expect(words in printed and "refused" in printed, f"{script} does not say {words}: {printed}")


def processes(hosts: list[str]) -> list[str]:
    return [file_of(host, "/run/main").read_text() for host in hosts]


def certificate(host: str) -> bytes | None:
    plain = socket.create_connection((host, 6379), timeout=10)
    with trust().wrap_socket(plain, server_hostname=host) as secured:
        return secured.getpeercert(binary_form=True)


def await_health() -> None:
    until("the cluster has no problems", lambda: shell(DRIFTLESS.format("status")))


def report(writer: Writer, event: str) -> None:
    """Waits until the writer has written again, and prints its longest pause."""
    before = len(writer.acknowledged)
    until("the writer writes", lambda: expect(len(writer.acknowledged) > before + 10, "it stands"))
    pause_s, writer.longest_pause_s = writer.longest_pause_s, 0
    print(f"  the writer's longest pause, {event}: {pause_s:.2f} s")
    expect(pause_s < LONGEST_PAUSE_S, "that is too long")


def start(guide: Guide) -> None:
    printed = guide.run("Start the cluster")
    expect("\nOK\n" in printed and "no problems" in printed, printed)
    complaints = shell("ssh db1 systemd-analyze verify /etc/systemd/system/driftless.service")
    for line in complaints.splitlines():
        # Systemd before 254 ignores these two, as the unit says.
        is_known = "'RestartSteps'" in line or "'RestartMaxDelaySec'" in line
        expect(is_known or "driftless" not in line, line)
    for host in FOUNDERS:
        for name in ["node.key", "driftless.env"]:
            mode = file_of(host, f"/etc/driftless/{name}").stat().st_mode & 0o777
            expect(mode == 0o600, f"{name} of {host} has the mode {mode:o}")


def slip() -> None:
    """Folders on the wrong machines change nothing, and nor do repeated commands."""
    before = processes(FOUNDERS)
    shell('scp -r cluster/db1 db2:; scp -r cluster/db1 "$(command -v driftless)" db4:')
    expect_refusal("ssh db2 sudo sh db1/install.sh", "but this machine has node 2")
    expect_refusal("ssh db4 sudo sh db1/install.sh ./driftless", "which is not this machine")
    expect(not file_of("db4", "/etc/driftless").exists(), "db4 has got settings")
    shell("driftless init --dir again db1 db2 db3; scp -r again/db3 db4:; scp -r again/db2 db1:")
    expect_refusal("ssh db1 sudo sh db2/install.sh", "but this machine has node 1")
    expect_refusal("ssh db4 'rm db3/node.key; sudo sh db3/install.sh'", "node.key is missing")
    settings = file_of("db3", "/etc/driftless/driftless.env")
    edited = settings.read_text() + "DRIFTLESS_MAXMEMORY=1gb\n"
    settings.write_text(edited)
    shell("ssh db3 sudo sh db3/install.sh ./driftless; driftless init --found")
    expect(settings.read_text() == edited, "an edit of the settings is lost")
    expect(processes(FOUNDERS) == before, "a node has restarted")


def kill_each(writer: Writer) -> None:
    """Kills each node in turn, so both the leader and the node of the writer are among them."""
    for host in FOUNDERS:
        before = processes([host])
        shell(f"ssh {host} sudo systemctl kill --signal=KILL driftless")
        until("systemd restarts the node", partial(has_restarted, host, before))
        await_health()
    report(writer, "over a kill of each node")


def has_restarted(host: str, before: list[str]) -> None:
    expect(processes([host]) != before, "it has not")


def restart(guide: Guide, writer: Writer) -> None:
    before = processes(FOUNDERS)
    guide.run("Restart the nodes")
    expect(not set(before) & set(processes(FOUNDERS)), "a node has not restarted")
    report(writer, "in a rolling restart")


def add(guide: Guide) -> None:
    guide.run("Add a machine")
    until("db4 serves", lambda: shell("ssh db4 sudo driftless health --caught-up"))
    expect("hello" in shell(DRIFTLESS.format("cli -h db4") + " get greeting"), "db4 has no key")
    members = shell(DRIFTLESS.format("ring nodes"))
    expect(len(members.splitlines()) == 1 + len(ADDRESSES), members)
    expect(not shell("haproxy -c -q -f cluster/haproxy.2.cfg"), "HAProxy complains")


def renew(guide: Guide) -> None:
    hosts = list(ADDRESSES)
    before, shown = processes(hosts), {host: certificate(host) for host in hosts}
    guide.run("Renew certificates")

    def are_new() -> None:
        expect(all(certificate(host) != shown[host] for host in hosts), "an old one is in use")

    until("the nodes show new certificates", are_new)
    expect(processes(hosts) == before, "a node has restarted")
    # Open links outlast a renewal, so only a restart shows that the new certificates fit.
    shell("ssh db4 sudo systemctl restart driftless")
    await_health()


def move() -> None:
    """A machine that knows its name only as Debian does gets another address."""
    old, new = ADDRESSES["db4"], "192.0.2.14"
    shell(f"ssh db4 'ip address del {old}/24 dev eth0 && ip address add {new}/24 dev eth0'")
    for hosts in [WORK / "hosts", *(file_of(host, "/etc/hosts") for host in FOUNDERS)]:
        hosts.write_text(hosts.read_text().replace(f"{old} ", f"{new} "))
    journal = file_of("db4", "/run/journal")
    until("db4 says so", lambda: expect("no longer has the address" in journal.read_text(), "no"))
    shell("ssh db4 sudo systemctl restart driftless")
    await_health()
    members = shell(DRIFTLESS.format("status"))
    expect(f"{old}:" not in members, members)


def scrape() -> None:
    job = Path("cluster/prometheus.2.yaml").read_text()
    given = dict(re.findall(r"(\w+): (.+)", job))
    expect(given["ca_file"] == "ca.pem", job)
    targets = json.loads(given["targets"])
    expect(len(targets) == len(ADDRESSES), job)
    for target in targets:
        login = {"Authorization": f"Bearer {json.loads(given['credentials'])}"}
        request = urllib.request.Request(f"{given['scheme']}://{target}/metrics", headers=login)
        with urllib.request.urlopen(request, context=trust(), timeout=10) as reply:
            expect(b"driftless_certificate_expiry" in reply.read(), f"{target} has no metrics")


def check() -> None:
    create_all()
    (WORK / "operator").mkdir()
    os.chdir(WORK / "operator")
    guide = Guide()
    start(guide)
    slip()
    complaints = guide.run("Connect applications")
    expect(not complaints, f"HAProxy complains: {complaints}")
    until("HAProxy serves", Client)
    writer = Writer()
    kill_each(writer)
    restart(guide, writer)
    # These two are silent while a machine joins and the certificates change.
    subscriber, blocked = Client(), Client()
    subscriber.call("SUBSCRIBE", "news")
    blocked.send("BLPOP", "jobs", "0")
    add(guide)
    renew(guide)
    report(writer, "while a machine joins and certificates change")
    scrape()
    writer.stop()
    client = Client()
    client.call("PUBLISH", "news", "late")
    client.call("RPUSH", "jobs", "late")
    expect(subscriber.receive()[-1] == blocked.receive()[-1] == "late", "a silent client is cut")
    move()
    lost = set(writer.acknowledged) - set(client.call("SMEMBERS", "written"))
    print(f"{len(writer.acknowledged)} acknowledged writes, {len(lost)} lost, {writer.errors} errors")
    expect(not lost, "acknowledged writes are lost")
    expect(not guide.scripts, f"these commands have not run: {guide.scripts}")


def main() -> None:
    try:
        check()
    except (Failure, OSError) as failure:
        for host in ADDRESSES:
            if (journal := file_of(host, "/run/journal")).exists():
                print(f"the log of {host} ends:", *journal.read_text().splitlines()[-15:], sep="\n")
        sys.exit(f"failed: {failure}")


if __name__ == "__main__":
    main()
