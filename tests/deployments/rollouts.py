"""Installs, upgrades and evicts the Helm chart under the real controllers of Kubernetes.

The pods are real nodes, which kubelet.py runs. Everything is in a network namespace of its own.
tests/kubernetes.sh installs the tools, and starts this program.
"""

import argparse
import os
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from threading import Event

import control_plane
from chart import CHART, Object
from check import SECRETS, build, write_secret
from control_plane import APPS, CORE, Api
from kubelet import Kubelet, address_of
from programs import Failure, connect, expect, expect_refusal, run, showing_logs, until

NAME = "db"
ORDINALS = (1, 2, 3)
# A copy of these keys takes 40 s on this link. In that time, three pods can stop and start.
KEYS, VALUE_BYTES, SLOW_LINK = 800, 100_000, "16mbit"
# How long a rollout or a refill may take.
LONG_S = 300
# This variable is set once the program has its own network namespace.
INSIDE = "DRIFTLESS_TESTS_IN_NAMESPACE"


@dataclass
class Stage:
    """A Kubernetes cluster, and the chart to run in it."""

    api: Api
    kubelet: Kubelet
    chart: Path

    def install(self, *values: str) -> None:
        self.api.helm("install", NAME, self.chart, *(f"--set={it}" for it in values))

    def upgrade(self, *values: str) -> None:
        flags = (f"--set={it}" for it in values)
        self.api.helm("upgrade", NAME, self.chart, "--reuse-values", *flags)

    def pod(self, ordinal: int) -> Object:
        return self.api.call("GET", f"{CORE}/pods/{NAME}-{ordinal}")

    def await_ready(self, count: int) -> None:
        until(f"{count} pods are ready", lambda: self._expect_pods("readyReplicas", count), LONG_S)

    def await_rollout(self) -> None:
        until("all pods are new", lambda: self._expect_pods("updatedReplicas", 3), LONG_S)
        self.await_ready(3)

    def evict(self, ordinal: int) -> None:
        """Evicts a pod as soon as the budget allows it, and deletes its volume."""
        name, uid = f"{NAME}-{ordinal}", self.pod(ordinal)["metadata"]["uid"]
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}}
        evict = partial(self.api.call, "POST", f"{CORE}/pods/{name}/eviction", eviction)
        until(f"the budget lets {name} go", evict, LONG_S)
        self.api.call("DELETE", f"{CORE}/persistentvolumeclaims/data-{name}")
        until("it is replaced", lambda: expect(self.pod(ordinal)["metadata"]["uid"] != uid, name))

    def _expect_pods(self, field: str, count: int) -> None:
        found = self.api.call("GET", f"{APPS}/statefulsets/{NAME}")
        is_fresh = found["status"].get("observedGeneration") == found["metadata"]["generation"]
        expect(is_fresh and found["status"].get(field, 0) == count, f"{found['status']}")


def ask(ordinal: int, *words: str) -> str:
    """The first line of a pod's reply to a command. Fails if that is an error."""
    with connect(address_of(ordinal), 6379) as connection, connection.makefile("rb") as replies:
        for command in (("AUTH", SECRETS["password"]), words):
            items = "".join(f"${len(word)}\r\n{word}\r\n" for word in command)
            connection.sendall(f"*{len(command)}\r\n{items}".encode())
            reply = replies.readline().decode().strip()
            expect(reply and not reply.startswith("-"), f"{command[0]}: {reply or 'no reply'}")
    return reply


@contextmanager
def writing(stage: Stage) -> Iterator[None]:
    """Writes through a pod that the Service would choose. Fails if a write does."""
    ended = Event()

    def is_endpoint(pod: Object) -> bool:
        conditions = pod["status"].get("conditions", [])
        is_ready = any((it["type"], it["status"]) == ("Ready", "True") for it in conditions)
        return is_ready and "deletionTimestamp" not in pod["metadata"]

    def write() -> None:
        while not ended.wait(0.25):
            endpoints = list(filter(is_endpoint, stage.api.call("GET", f"{CORE}/pods")["items"]))
            expect(endpoints, "no pod is ready")
            ask(int(endpoints[-1]["metadata"]["name"].rpartition("-")[2]), "INCR", "writes")

    with ThreadPoolExecutor(1) as thread:
        writes = thread.submit(write)
        try:
            yield
        finally:
            ended.set()
        writes.result()


@contextmanager
def slow_link() -> Iterator[None]:
    run(*f"tc qdisc add dev lo root tbf rate {SLOW_LINK} burst 256k latency 20ms".split())
    try:
        yield
    finally:
        run("tc", "qdisc", "delete", "dev", "lo", "root")


def evictions_with_volumes_lose_no_key(stage: Stage) -> None:
    stage.install("image.tag=new")
    stage.await_ready(3)
    for key in range(KEYS):
        value = os.urandom(VALUE_BYTES // 2).hex()
        until("it takes a write", partial(ask, 1, "SET", str(key), value))
    with slow_link():
        for ordinal in ORDINALS:
            stage.evict(ordinal)
        stage.await_ready(3)
    for ordinal in ORDINALS:
        found = ask(ordinal, "EXISTS", *map(str, range(KEYS)))
        expect(found == f":{KEYS}", f"pod {ordinal} finds {found[1:]} of {KEYS} keys")


def a_rollout_from_the_older_image_refuses_no_write(stage: Stage) -> None:
    stage.install("image.tag=older")
    stage.await_ready(3)
    with writing(stage):
        stage.upgrade("image.tag=new")
        stage.await_rollout()


def no_rollout_begins_while_an_earlier_pod_is_down(stage: Stage) -> None:
    stage.install("image.tag=new")
    stage.await_ready(3)
    stage.kubelet.broken.add(f"{NAME}-1")
    stage.await_ready(2)
    remedy = "podAnnotations.remedy=tried"
    with writing(stage):
        expect_refusal(lambda: stage.upgrade(remedy), f"pod {NAME}-1 is not ready")
        # The steps of the manual, for a pod that needs the upgrade.
        stage.upgrade(remedy, "updateStrategy=OnDelete")
        stage.api.call("DELETE", f"{CORE}/pods/{NAME}-1")
        until("the pod is new", lambda: expect(stage.pod(1)["metadata"].get("annotations"), "no"))
        stage.kubelet.broken.clear()
        stage.await_ready(3)
        stage.upgrade("updateStrategy=RollingUpdate")
        stage.await_rollout()


def a_corrected_upgrade_repairs_a_failed_install_or_rollout(stage: Stage) -> None:
    stage.install("image.tag=mistyped", "serviceAccount.create=true")
    until("the last pod exists", lambda: stage.pod(3))
    stage.upgrade("image.tag=new")
    stage.await_rollout()
    with writing(stage):
        stage.upgrade("image.tag=mistyped")
        until("a pod is new", lambda: expect("mistyped" in str(stage.pod(3)["spec"]), "none is"))
        stage.upgrade("image.tag=new")
        stage.await_rollout()


def an_upgrade_without_a_ready_pod_keeps_the_keys(stage: Stage) -> None:
    stage.install("image.tag=new")
    stage.await_ready(3)
    ask(1, "SET", "greeting", "hello")
    stage.kubelet.broken.update(f"{NAME}-{ordinal}" for ordinal in ORDINALS)
    stage.await_ready(0)
    stage.upgrade("podAnnotations.remedy=tried")
    stage.kubelet.broken.clear()
    stage.await_rollout()
    expect(ask(1, "EXISTS", "greeting") == ":1", "the key is lost")


CHECKS = [
    evictions_with_volumes_lose_no_key,
    a_rollout_from_the_older_image_refuses_no_write,
    no_rollout_begins_while_an_earlier_pod_is_down,
    a_corrected_upgrade_repairs_a_failed_install_or_rollout,
    an_upgrade_without_a_ready_pod_keeps_the_keys,
]


@contextmanager
def new_stage(chart: Path, images: dict[str, Path]) -> Iterator[Stage]:
    """A failure meanwhile gets the ends of the nodes' logs."""
    with tempfile.TemporaryDirectory(prefix="driftless-kubernetes-") as folder:
        store = Path(folder)
        write_secret(store / NAME, SECRETS)
        with control_plane.running(store / "control-plane") as api:
            kubelet = Kubelet(api, store, images)
            with showing_logs(store), kubelet.running():
                yield Stage(api, kubelet, chart)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", type=Path, help="the node to run, instead of a debug build")
    parser.add_argument("--older", type=Path, help="a release to roll out from, instead of itself")
    parser.add_argument("--chart", type=Path, default=CHART, help="another chart to install")
    parser.add_argument("words", nargs="*", help="run only the checks with one of these words")
    arguments = parser.parse_args()
    program = (arguments.program or build()).resolve()
    if not os.environ.get(INSIDE):
        os.environ[INSIDE] = "true"
        again = [sys.executable, "-B", *sys.argv, f"--program={program}"]
        os.execvp("unshare", ["unshare", "--net", *again])
    run("ip", "link", "set", "lo", "up", "mtu", "9000")
    images = {"driftless:new": program, "driftless:older": (arguments.older or program).resolve()}
    checks = [it for it in CHECKS if any(word in it.__name__ for word in arguments.words or [""])]
    expect(checks, "no check has such a name")
    for check in checks:
        begun = time.monotonic()
        print(check.__name__.replace("_", " "), end=": ", flush=True)
        with new_stage(arguments.chart, images) as stage:
            check(stage)
        print(f"ok in {time.monotonic() - begun:.1f} s")


if __name__ == "__main__":
    try:
        main()
    except Failure as failure:
        sys.exit(f"failed: {failure}")
