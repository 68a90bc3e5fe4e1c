"""A release gets zones in a rollout, grows, shrinks, and then loses a zone.

The nodes are real, and each step takes seconds. The alert rules then see their metrics at the pace
of small and of large nodes.
"""

import json
import ssl
import subprocess
from base64 import b64encode
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import alerts
from alerts import Phase, Samples, Scrape, expect_alerts
from chart import Release
from containers import Cluster
from programs import expect, showing_logs, until

NAME = "driftless"
VALUES = "--set=replicas=5,settings.partitions=8,settings.eventual=1,monitoring.podMonitor=true"
ZONES = {1: "east", 2: "west", 3: "north", 4: "east", 5: "west"}
# Each partition has some of these keys.
PAIRS = [word for key in range(64) for word in (f"key{key}", "value")]

# The samples of a node that has a new volume.
REFILLING: Samples = {
    'driftless_replicas_behind{state="refilling"}': 1,
    "driftless_partitions_damaged": 1,
}
# The samples of a node whose password is not that of the others.
DRIFT: Samples = {'driftless_settings_differ{setting="password"}': 1}


class Pods:
    """The pods of a release by their ordinals, which start and stop one by one."""

    def __init__(self, program: Path, store: Path, stack: ExitStack) -> None:
        self.store, self.stack = store, stack
        self.release = Release(NAME, store, VALUES)
        self.cluster = Cluster(program, self.release.pods())
        # The targets of Prometheus. A process may have ended.
        self.nodes: dict[int, subprocess.Popen[bytes]] = {}

    def start(self, ordinal: int, zone: str) -> None:
        pod = self.release.pod(ordinal, self.cluster.containers[ordinal - 1].address, zone)
        node = self.stack.enter_context(self.cluster.start(pod, self.store / f"{ordinal}.log"))
        self.stack.callback(node.kill)
        self.nodes[ordinal] = node

    def stop(self, ordinal: int) -> None:
        self.nodes[ordinal].terminate()
        self.nodes[ordinal].wait()

    def kill(self, ordinal: int) -> None:
        self.nodes[ordinal].kill()
        self.nodes[ordinal].wait()

    def execute(self, command: str, *words: str) -> str:
        pod = self.cluster.containers[self._running()[0] - 1]
        return self.cluster.execute(pod, command, "-h", pod.address, *words)

    def write(self) -> None:
        """Writes to each partition of both kinds."""
        for keyspace in ("0", "1"):
            self.execute("cli", "-n", keyspace, "mset", *PAIRS)

    def await_zones(self, zones: dict[int, str]) -> None:
        pod, tls = self.cluster.containers[0], ssl.create_default_context()
        target = {"path": "/ring/status", "port": "http"}
        secret = b64encode(f"default:{pod.variables['DRIFTLESS_PASSWORD']}".encode()).decode()
        login = {"Authorization": f"Basic {secret}"}

        def look() -> None:
            ring = json.loads(self.release.template.get(pod, target, tls, login))
            found = {at: member["zone"] for at, member in enumerate(ring["members"], 1)}
            expect(ring["state"] == "settled" and found == zones, f"{ring['state']}: {found}")

        until("the ring has settled with the zones", look)

    def first_samples(self, ordinal: int) -> Samples:
        """The first metrics of a node that starts. It may not know its leaders yet."""
        return until("the node answers", partial(self._samples, ordinal))

    def scrape(self, *, left: int = 0, dead: int = 0, has_majority: bool = True) -> Scrape:
        """The metrics, once all nodes have noticed that these numbers of nodes are absent."""
        wanted = {
            'driftless_members{state="left"}': left,
            'driftless_members{state="dead"}': dead,
        }
        if has_majority:
            states = ("refilling", "lagging", "leaderless")
            wanted |= {f'driftless_replicas_behind{{state="{it}"}}': 0 for it in states}
            wanted["driftless_partitions_without_leader"] = 0
        if left + dead == 0:
            wanted["driftless_partitions_under_replicated"] = 0

        def look() -> Scrape:
            running = {ordinal: self._samples(ordinal) for ordinal in self._running()}
            for ordinal, samples in running.items():
                found = {series: samples[series] for series in wanted}
                expect(found == wanted, f"pod {ordinal} has {found}")
            return {f"{NAME}-{ordinal}": running.get(ordinal, {}) for ordinal in self.nodes}

        return until("the nodes are at rest", look)

    def _running(self) -> list[int]:
        return [ordinal for ordinal, node in self.nodes.items() if node.poll() is None]

    def _samples(self, ordinal: int) -> Samples:
        return alerts.parse(self.release.scrape(self.cluster.containers[ordinal - 1]))


@dataclass
class Start:
    """The scrapes around the start of a pod."""

    ordinal: int
    away: Scrape
    first: Samples
    ready: Scrape

    def phases(self, away_minutes: float, catch_up_minutes: float) -> list[Phase]:
        name = f"{NAME}-{self.ordinal}"
        # These small nodes catch up between two scrapes, so the backlog is made up.
        backlog = {f'driftless_follower_lag_entries{{follower="{self.ordinal}"}}': 1e6}
        away = {pod: samples and samples | backlog for pod, samples in self.away.items()}
        behind = {pod: samples | backlog for pod, samples in self.ready.items()}
        behind[name] = self.ready[name] | REFILLING
        return [
            Phase(away, away_minutes),
            # By default, Prometheus keeps a sample for a minute.
            Phase(away | {name: self.first}, 1),
            Phase(behind, catch_up_minutes),
        ]


def start_in_zone(pods: Pods, ordinal: int, away: Scrape) -> Start:
    pods.start(ordinal, ZONES[ordinal])
    first = pods.first_samples(ordinal)
    pod = pods.cluster.containers[ordinal - 1]
    until("the pod is ready", partial(pods.release.probe, pods.cluster, pod))
    return Start(ordinal, away, first, pods.scrape())


def roll_out(pods: Pods) -> list[Start]:
    starts = []
    for ordinal in sorted(pods.nodes, reverse=True):
        pods.stop(ordinal)
        pods.write()
        starts.append(start_in_zone(pods, ordinal, pods.scrape(left=1)))
    return starts


def grow_and_shrink(pods: Pods) -> list[Phase]:
    """Adds a fifth pod, and removes it by the steps of the manual."""
    joined = start_in_zone(pods, 5, {**pods.scrape(), f"{NAME}-5": {}})
    pods.await_zones(ZONES)
    phases = [*joined.phases(3, 15), Phase(pods.scrape(), 30)]
    pods.execute("ring", "drain", "5", "--wait")
    phases.append(Phase(pods.scrape(), 8))
    pods.stop(5)
    del pods.nodes[5]
    phases.append(Phase(pods.scrape(left=1), 30))
    pods.execute("ring", "remove", "5")
    return [*phases, Phase(pods.scrape(), 30)]


def play(program: Path, store: Path) -> None:
    alerted = partial(expect_alerts, folder=store)
    first_four = {ordinal: ZONES[ordinal] for ordinal in (1, 2, 3, 4)}
    with ExitStack() as stack, showing_logs(store):
        pods = Pods(program, store, stack)
        for ordinal in first_four:
            pods.start(ordinal, "")
        pods.await_zones(dict.fromkeys(first_four, ""))
        until("it takes writes", pods.write)
        before = Phase(pods.scrape(), 30)
        starts = roll_out(pods)
        pods.await_zones(first_four)
        after = Phase(pods.scrape(), 30)
        scaling = grow_and_shrink(pods)

        whole = Phase(pods.scrape(), 30)
        pods.kill(1)
        pods.kill(4)
        until("each partition works without the zone", pods.write)
        without_zone = pods.scrape(dead=2)
        pods.kill(2)
        without_majority = pods.scrape(dead=3, has_majority=False)

    for away, catch_up in ((0.5, 0), (8, 0), (8, 15)):
        rollout = [phase for start in starts for phase in start.phases(away, catch_up)]
        alerted(f"rollout-{away}-{catch_up}", [before, *rollout, after], set())
    alerted("scaling", [after, *scaling], set())

    stays_away = starts[0].phases(20, 0)
    alerted("stays-away", [before, *stays_away], {"NodeDown", "UnderReplicated", "FollowerBehind"})
    stays_behind = starts[0].phases(1, 30)
    alerted("stays-behind", [before, *stays_behind], {"NotCaughtUp", "Damaged", "FollowerBehind"})
    drifting = [phase.having(DRIFT) for start in starts for phase in start.phases(8, 15)]
    alerted("rollout-of-a-password", [before, *drifting, after], set())
    alerted("drift", [whole, whole.having(DRIFT)], {"SettingsDiffer"})
    alerted("no-backups", [whole, whole.having({"driftless_backups_ended": 1})], {"BackupsEnded"})
    alerted("crash", [whole, Phase(without_zone, 2)], {"NodeDown"})
    alerted("no-majority", [whole, Phase(without_majority, 2)], {"NodeDown", "NoLeader"})
