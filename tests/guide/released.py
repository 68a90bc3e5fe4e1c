"""The way without `apply`, by `init` and install.sh: it works, and `apply` takes it over."""

import secrets

import laptop
from cluster import Cluster, certificate
from guide import Guide, description
from laptop import Operator, home
from life import FOUNDERS, Life, begin_anew
from machines import HOME, MACHINES
from shell import HERE, WORK, expect, until

HOSTS = [*FOUNDERS, "db4"]
SETTINGS = "/etc/driftless/driftless.env"


def check_released_way(operator: Operator) -> None:
    begin_anew(HOSTS)
    guide = Guide(HERE / "without-apply.md")
    cluster = start(guide, operator)
    slip(cluster)
    add_and_renew(guide, cluster)
    move(cluster)


def start(guide: Guide, operator: Operator) -> Cluster:
    printed = "".join(map(operator.follow, guide.blocks("Start the cluster", "sh", "sh")))
    expect("\nOK\n" in printed and "no problems" in printed, printed)
    return Cluster(operator, list(FOUNDERS))


def slip(cluster: Cluster) -> None:
    """Folders on the wrong machines change nothing, and nor do repeated commands."""
    run, refuse = cluster.operator.run, cluster.expect_refusal
    run('scp -r cluster/db1 db2:; scp -r cluster/db1 "$(command -v driftless)" db4:')
    refuse("ssh db2 sudo sh db1/install.sh", "but this machine has node 2")
    refuse("ssh db4 sudo sh db1/install.sh ./driftless", "which is not this machine")
    expect(not MACHINES["db4"].file("/etc/driftless").exists(), "db4 has got settings")
    run("driftless init --dir again db1 db2 db3; scp -r again/db3 db4:; scp -r again/db2 db1:")
    refuse("ssh db1 sudo sh db2/install.sh", "but this machine has node 1")
    refuse("ssh db4 'rm db3/node.key; sudo sh db3/install.sh'", "node.key is missing")
    append("db3", "DRIFTLESS_MAX_CLIENTS=5000")
    before = cluster.state()
    run("ssh db3 sudo sh db3/install.sh ./driftless; driftless init --found")
    cluster.expect_state(before)


def add_and_renew(guide: Guide, cluster: Cluster) -> None:
    cluster.operator.follow(*guide.blocks("Add a machine", "sh"))
    cluster.hosts.append("db4")
    until("db4 has joined", cluster.check_status)
    expect(cluster.connect("db4").get("greeting") == "hello", "db4 has no key")
    before, shown = cluster.processes(), {host: certificate(host) for host in HOSTS}
    cluster.operator.follow(*guide.blocks("Renew certificates", "sh"))

    def are_new() -> None:
        expect(all(certificate(host) != shown[host] for host in HOSTS), "an old one is in use")

    until("the nodes show new certificates", are_new)
    expect(cluster.processes() == before, "a node has restarted")


def move(cluster: Cluster) -> None:
    """A machine that knows its name only as Debian does gets another address."""
    db4 = MACHINES["db4"]
    db4.move("192.0.2.14")
    until("db4 says so", lambda: db4.run("journalctl | grep 'at a new address'"))
    until("the cluster is well", cluster.check_status)


def upgrade(life: Life) -> None:
    """A cluster of the last release has numbered files, and hand-edited settings and passwords."""
    begin_anew(HOSTS)
    laptop.install_program(WORK / "driftless-before")
    operator, old_guide = life.operator, Guide(HERE / "without-apply.md")
    cluster = life.cluster = start(old_guide, operator)
    add_and_renew(old_guide, cluster)
    expect(home("cluster/init.2.toml").exists(), "the folder has no numbered files")
    for machine in cluster.machines():
        # Those commands leave the secrets there.
        machine.run(f"rm -r {HOME}/{machine.name} {HOME}/driftless")
    edit_by_hand(cluster)
    operator.run("haproxy -D -f cluster/haproxy.2.cfg -p haproxy.pid")
    cluster.applications.restart(has_quotes=True)

    laptop.install_program(WORK / "driftless")
    apply, finish = life.guide.blocks("Upgrade", "sh", "sh")
    level = ring_level(operator)
    operator.follow(apply)
    operator.variables["DRIFTLESS_URL"] = "cluster/connection.toml"
    life.reload_haproxy()
    cluster.check()
    versions = {node["version"] for node in cluster.status()["nodes"]}
    expect(versions == {operator.run("driftless --version").split()[1]}, f"{versions} run")
    expect(ring_level(operator) == level, "apply has ended the way back")
    expect(not list(home("cluster").glob("*.[0-9].*")), "numbered files remain")
    expect(
        description()["secrets"]["password"] == cluster.valid["password"][0], "init.toml is stale"
    )
    limit = cluster.connect("db3").config_get("maxclients")
    expect(limit == {"maxclients": "5000"}, f"db3 has lost its own setting: {limit}")

    operator.follow(finish)
    until("the level rises", lambda: expect(ring_level(operator) != level, "it has not"))
    cluster.applications.restart()
    # The folder of this machine had the revoked password.
    life.reinstall()


def edit_by_hand(cluster: Cluster) -> None:
    """Changes the password on the machines, but forgets init.toml."""
    old, new = cluster.valid["password"][0], secrets.token_hex(16)
    cluster.connect("db1").execute_command("ACL", "SETUSER", "default", f">{new}")
    cluster.valid["password"].append(new)
    connection = home("cluster/connection.2.toml")
    connection.write_text(connection.read_text().replace(old, new))
    cluster.operator.variables["DRIFTLESS_URL"] = "cluster/connection.2.toml"
    append("db3", "DRIFTLESS_MAX_CLIENTS=5000")
    for machine in cluster.machines():
        settings = machine.file(SETTINGS)
        settings.write_text(settings.read_text().replace(old, new))
        append(machine.name, "DRIFTLESS_MAXMEMORY_POLICY=volatile-lru")
        machine.run("systemctl restart driftless")
        until("the cluster is well", lambda: cluster.operator.run("driftless status"))
    cluster.connect("db1").execute_command("ACL", "SETUSER", "default", "settingspass")
    cluster.revoke_previous("password")
    cluster.settings["maxmemory-policy"] = "volatile-lru"


def append(host: str, line: str) -> None:
    with MACHINES[host].file(SETTINGS).open("a") as settings:
        settings.write(f"{line}\n")


def ring_level(operator: Operator) -> str:
    return operator.run("driftless ring status | grep ^level")
