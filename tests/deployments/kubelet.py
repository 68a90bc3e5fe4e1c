"""A stand-in for the scheduler and the kubelet, which runs the pods of the chart as processes.

It keeps to the periods, thresholds and pauses in each pod, and reports what its probes say.
"""

import shutil
import subprocess
import time
from collections.abc import Iterator, Mapping
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from threading import Event

from chart import Object, PodSpec
from containers import Cluster, Container
from control_plane import CORE, Api, Refusal
from programs import Failure

LOOK_EVERY_S = 0.5
MOST_PODS = 9


def address_of(ordinal: int) -> str:
    return f"127.0.1.{ordinal}"


class Probe:
    """One probe of a running container."""

    def __init__(self, kind: str, spec: PodSpec, cluster: Cluster, container: Container) -> None:
        self.attempt = partial(spec.probe, kind, cluster, container)
        self.rules: Object = spec.node[f"{kind}Probe"]
        self.due, self.failures = 0.0, 0
        # None until it has succeeded, or has failed too often.
        self.passes: bool | None = None

    def run_if_due(self) -> None:
        if time.monotonic() < self.due:
            return
        self.due = time.monotonic() + self.rules["periodSeconds"]
        try:
            self.attempt()
        except (Failure, OSError):
            self.failures += 1
            if self.failures >= self.rules["failureThreshold"]:
                self.passes = False
        else:
            self.passes, self.failures = True, 0


class Kubelet:
    """Runs all pods. `images` has the program of each image that can be pulled."""

    def __init__(self, api: Api, store: Path, images: Mapping[str, Path]) -> None:
        self.api, self.store, self.images = api, store, images
        # The names of the pods whose containers cannot run.
        self.broken: set[str] = set()
        # The id of the claim whose data each folder holds.
        self._claims: dict[str, str] = {}
        self._deleted: dict[str, Event] = {}
        self._ended = Event()

    @contextmanager
    def running(self) -> Iterator[None]:
        with ThreadPoolExecutor(2 * MOST_PODS) as threads:
            watching = threads.submit(self._watch, threads)
            try:
                yield
            finally:
                self._ended.set()
                for pod in watching.result():
                    pod.result()

    def _watch(self, threads: ThreadPoolExecutor) -> list[Future[None]]:
        pods = []
        try:
            while not self._ended.wait(LOOK_EVERY_S):
                for pod in self.api.call("GET", f"{CORE}/pods")["items"]:
                    uid = pod["metadata"]["uid"]
                    if uid not in self._deleted:
                        self._deleted[uid] = Event()
                        pods.append(threads.submit(self._run_pod, pod, self._deleted[uid]))
                    if "deletionTimestamp" in pod["metadata"]:
                        self._deleted[uid].set()
        finally:
            for deleted in self._deleted.values():
                deleted.set()
        return pods

    def _run_pod(self, pod: Object, deleted: Event) -> None:
        name, uid = pod["metadata"]["name"], pod["metadata"]["uid"]
        binding = {"metadata": {"name": name, "uid": uid}, "target": {"name": "machine"}}
        try:
            self.api.call("POST", f"{CORE}/pods/{name}/binding", binding)
        except Refusal:
            # It was deleted before it had a machine.
            return
        self._mount_claims(pod)
        program = self.images.get(pod["spec"]["containers"][0]["image"])
        while not deleted.wait(LOOK_EVERY_S):
            if program and name not in self.broken:
                self._run_container(pod, program, deleted)
                self._report(pod, is_ready=False)
        at_once = {"gracePeriodSeconds": 0, "preconditions": {"uid": uid}}
        with suppress(Refusal):
            self.api.call("DELETE", f"{CORE}/pods/{name}", at_once)

    def _mount_claims(self, pod: Object) -> None:
        """A new claim gets an empty folder."""
        claims = (volume.get("persistentVolumeClaim") for volume in pod["spec"]["volumes"])
        for name in (claim["claimName"] for claim in claims if claim):
            uid = self.api.call("GET", f"{CORE}/persistentvolumeclaims/{name}")["metadata"]["uid"]
            if self._claims.setdefault(name, uid) != uid:
                self._claims[name] = uid
                shutil.rmtree(self.store / name)

    def _run_container(self, pod: Object, program: Path, deleted: Event) -> None:
        """Runs a node until it ends, fails a probe, or its pod is deleted."""
        name, spec = pod["metadata"]["name"], PodSpec(pod["spec"], self.store)
        release, _, ordinal = name.rpartition("-")
        containers = [
            spec.container(f"{release}-{it}.{pod['spec']['subdomain']}", address_of(it), {})
            for it in range(1, MOST_PODS + 1)
        ]
        cluster, container = Cluster(program, containers), containers[int(ordinal) - 1]
        startup, liveness, readiness = (
            Probe(kind, spec, cluster, container) for kind in ("startup", "liveness", "readiness")
        )
        with cluster.start(container, self.store / f"{name}.log") as node:
            try:
                reported = None
                while node.poll() is None and name not in self.broken and not deleted.wait(0.1):
                    for probe in (liveness, readiness) if startup.passes else (startup,):
                        probe.run_if_due()
                    if False in (startup.passes, liveness.passes):
                        break
                    if reported != bool(readiness.passes):
                        reported = bool(readiness.passes)
                        self._report(pod, is_ready=reported)
                if name not in self.broken:
                    self._stop(node, spec)
            finally:
                node.kill()

    def _stop(self, node: subprocess.Popen[bytes], spec: PodSpec) -> None:
        pause = spec.node["lifecycle"]["preStop"]["sleep"]["seconds"]
        if node.poll() is None and not self._ended.wait(pause):
            node.terminate()
            with suppress(subprocess.TimeoutExpired):
                node.wait(spec.spec["terminationGracePeriodSeconds"] - pause)

    def _report(self, pod: Object, *, is_ready: bool) -> None:
        now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        ready = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": now}
        status = {"status": {"phase": "Running", "conditions": [ready]}}
        self.api.call("PATCH", f"{CORE}/pods/{pod['metadata']['name']}/status", status)
