"""The steps with a wrong edit, or with machines that are down."""

import secrets

from guide import edit
from laptop import home
from life import Life
from machines import MACHINES
from shell import expect, until

SETTINGS = "/etc/driftless/driftless.env"


def wrong_edits(life: Life) -> None:
    """Each is refused, or taken back at the first node. The corrected file then has nothing to do."""
    cluster, path = life.cluster, home("cluster/init.toml")
    right = path.read_text()
    for line, words in [("maxmemory = 4", "give it a unit"), ('fsync = "never"', "--allow weaker")]:
        edit(f"[settings]\n{line}")
        cluster.expect_refusal("driftless apply --yes", words)
        path.write_text(right)
    for line in ["max-clients = 1", 'bind = "192.0.2.99"']:
        # The applications of the first node are the only ones that may notice.
        before = cluster.processes()
        edit(f"[settings]\n{line}")
        printed = life.operator.run("driftless apply", expected_status=1)
        expect("has its last good settings again" in printed, printed)
        changed = [host for host, it in cluster.processes().items() if it != before[host]]
        expect(changed in ([], cluster.hosts[:1]), f"{changed} have restarted")
        path.write_text(path.read_text().replace(f"{line}\n", ""))
        life.operator.follow("driftless apply")


def locked_out(life: Life) -> None:
    """All nodes have a wrong setting from somewhere else."""
    for machine in life.cluster.machines():
        machine.run(f"echo DRIFTLESS_BIND=127.0.0.9 >>{SETTINGS}; systemctl restart driftless")
    life.operator.follow("driftless apply")
    life.cluster.applications.check(had_outage=True)


def machine_down(life: Life) -> None:
    """Two passwords and a token are changed and revoked while a machine is off."""
    cluster, operator = life.cluster, life.operator
    *others, last = cluster.machines()
    last.power_off()
    names = ["password", "application-password", "metrics-token"]
    for name in names:
        cluster.valid[name].append(secrets.token_hex(16))
        edit(f'[secrets]\n{name} = "{cluster.valid[name][-1]}"')
    operator.run("driftless apply", expected_status=1)
    cluster.applications.restart()
    printed = operator.run("sed -i /^previous-/d cluster/init.toml; driftless apply", 1)
    expect(last.name in printed and "old metrics-token works until" in printed, printed)

    def expect_revoked(host: str) -> None:
        for name in names[:2]:
            old, new = cluster.valid[name]
            verdicts = [cluster.accepts(MACHINES[host], name, it) for it in (old, new)]
            expect(verdicts == [False, True], f"{host} judges the {name}s as {verdicts}")

    expect_revoked(others[0].name)
    last.boot()
    until("its node is back", lambda: last.run("/usr/local/bin/driftless health"))
    expect_revoked(last.name)
    operator.follow("driftless apply")
    for name in names:
        cluster.revoke_previous(name)


def lost_majority(life: Life) -> None:
    """One machine comes back empty, and another one is replaced."""
    [commands] = life.guide.blocks("Recover a lost majority", "sh")
    cluster = life.cluster
    cluster.applications.stop()
    survivor, emptied, gone = cluster.machines()
    until("the cluster is well", cluster.check_status)
    emptied.power_off()
    gone.power_off()
    cluster.expect_refusal("driftless apply", "apply --accept-loss")
    emptied.reinstall()
    cluster.expect_refusal("driftless apply", "apply --accept-loss")
    MACHINES["db7"].reinstall()
    path = home("cluster/init.toml")
    path.write_text(path.read_text().replace(f'host = "{gone.name}"', 'host = "db7"'))
    cluster.hosts = [survivor.name, emptied.name, "db7"]
    life.operator.follow(commands)
    for machine in cluster.machines():
        machine.run(f"! grep -q ACCEPT_LOSS /proc/{machine.node_process()}/environ")
        machine.run("! systemctl cat driftless | grep -q ACCEPT_LOSS")
    life.reload_haproxy()
    cluster.applications.restart()
