"""Checks the Compose file and the Helm chart with their own tools and the schema of Kubernetes.

Then real nodes start with the variables that both render, and must pass their probes, replicate a
write, show their metrics and write backups. No Docker engine runs. The checks of the images
need root. tests/deployments.sh installs the tools, and starts this program.
"""

import argparse
import os
import subprocess
import sys
import tempfile
import time
from functools import partial
from pathlib import Path

import compose
import main_image
import redis_image
import routine
from chart import NAMESPACE, Release, render
from containers import Cluster, Container
from programs import PACKAGING, ROOT, Failure, expect, expect_refusal, run, until

MANIFEST = PACKAGING / "kubernetes.yaml"
HEADER = """\
# Three nodes on Kubernetes 1.31 or newer: see docs/containers.md. `tests/deployments.sh --update`
# generates this file from the default values of the chart in helm/.
#
#   kubectl create secret generic driftless \\
#     --from-literal=password="$(openssl rand -hex 16)" \\
#     --from-literal=cluster-secret="$(openssl rand -hex 32)" \\
#     --from-literal=metrics-token="$(openssl rand -hex 16)"
#   kubectl apply -f node/packaging/kubernetes.yaml
"""
SECRETS = {"password": "swordfish", "cluster-secret": "only for nodes", "metrics-token": "scrape"}
# Values that the chart refuses, and words of its error.
WRONG_VALUES = {
    "replica=5": "replica",
    "replicas=1": "lower founders",
    "storage.size=large": "size",
    "tls.clientCertificates=true": "needs tls.secretName",
    "tls.secretName=a,tls.clientCertificates=true,monitoring.podMonitor=true": "clientSecretName",
    "backups.s3.secretName=b": "needs backups.s3.url",
    "backups.s3.url=s3://a,backups.s3.secretName=b,backups.claimName=c": "one place",
    "monitoring.alerts=alerts.yaml": "--set-file",
    "image.repository=example.org:5000/driftless:0.4.0": "image.tag",
    "resources.limits.memory=512Mi": "lower resources.requests.memory",
    "backups.claimName=a,backups.every=daily": "every",
    "zoneSpread=always": "zoneSpread",
    "serviceAccount.annotations.role=backups": "needs serviceAccount.create",
    "backups.every=30m": "need a place",
    "settings.password=swordfish": "put it into the Secret",
    "settings.http-port=80": "the pods depend on its value",
}
# Values, and the zone that the first node then has on a machine in the zone `east`.
ZONE_VALUES = {
    "settings.primary=false": ["machine-zone = east"],
    "settings.primary=true": ["zone = (primary)"],
    "settings.zone=a": ["zone = a"],
    r"settings.zones=a\,b\,c": ["zone = a"],
    r"settings.machine-zone=a\,b\,c": ["machine-zone = a,b,c"],
    "settings.machine-zone=": [],
    "zoneSpread=none": [],
}


def manifest() -> str:
    """The default release, without the lines in which versions of Helm differ."""
    lines = render("driftless").splitlines(keepends=True)
    return HEADER + "".join(it for it in lines if it.strip() and not it.startswith("# Source:"))


def write_secret(folder: Path, values: dict[str, str]) -> None:
    folder.mkdir()
    for key, value in values.items():
        (folder / key).write_text(value)


def write_certificate(folder: Path, release: str) -> list[str]:
    """Makes a Secret with the names that the manual asks for. Returns the flags of a client."""
    service = f"{release}.{NAMESPACE}.svc"
    folder.mkdir()
    new = ["openssl", "req", "-x509", "-nodes", "-newkey", "ec"]
    new += ["-pkeyopt", "ec_paramgen_curve:P-256", "-config", os.devnull]
    ca, ca_key = folder / "ca.crt", folder / "ca.key"
    run(
        *new,
        *("-subj", "/CN=authority", "-out", ca, "-keyout", ca_key),
        *("-addext", "basicConstraints=critical,CA:TRUE"),
    )
    run(
        *new,
        *("-subj", "/CN=node", "-out", folder / "tls.crt", "-keyout", folder / "tls.key"),
        *("-addext", f"subjectAltName=DNS:{service},DNS:*.{release}-nodes.{NAMESPACE}.svc"),
        *("-CA", ca, "-CAkey", ca_key),
    )
    return ["--tls", "--cacert", "/tls/ca.crt", "--sni", service]


def ask(cluster: Cluster, node: Container, *words: str) -> str:
    return cluster.execute(node, "cli", "-h", node.address, *words).strip()


def expect_replication(cluster: Cluster, *tls: str) -> None:
    """The nodes form one healthy cluster, in which each has the write of the first."""
    first = cluster.containers[0]
    until("all is well", lambda: cluster.execute(first, "status", "-h", first.address, *tls))
    until("it takes a write", lambda: ask(cluster, first, *tls, "set", "greeting", "hello"))
    for node in cluster.containers:
        cluster.execute(node, "health")
        value = ask(cluster, node, *tls, "get", "greeting")
        expect(value == "hello", f"{node.host_name} reads {value}")


def expect_ready(release: Release, cluster: Cluster) -> None:
    for pod in cluster.containers:
        until(f"{pod.host_name} is ready", partial(release.probe, cluster, pod))


def the_manifest_is_up_to_date(_program: Path, _store: Path) -> None:
    problem = f"{MANIFEST} differs from the chart: run tests/deployments.sh --update"
    expect(MANIFEST.read_text() == manifest(), problem)


def wrong_values_are_refused(_program: Path, store: Path) -> None:
    for values, words in WRONG_VALUES.items():
        expect_refusal(partial(render, "driftless", f"--set={values}"), words)
    expect_refusal(lambda: render("db.shop"), "use no dots")
    only_secret = {"DRIFTLESS_CLUSTER_SECRET": SECRETS["cluster-secret"]}
    expect_refusal(lambda: compose.containers(only_secret, store), "DRIFTLESS_PASSWORD")


def compose_starts_a_cluster(program: Path, store: Path) -> None:
    secrets = {
        "DRIFTLESS_PASSWORD": SECRETS["password"],
        "DRIFTLESS_CLUSTER_SECRET": SECRETS["cluster-secret"],
    }
    cluster = Cluster(program, compose.containers(secrets, store))
    with cluster.running(store):
        expect_replication(cluster)


def the_default_values_start_a_cluster(program: Path, store: Path) -> None:
    write_secret(store / "driftless", SECRETS)
    release = Release("driftless", store)
    cluster = Cluster(program, release.pods())
    with cluster.running(store):
        expect_ready(release, cluster)
        expect_replication(cluster)


def one_founder_starts_three_pods(program: Path, store: Path) -> None:
    write_secret(store / "driftless", SECRETS)
    recommended = f"--values={PACKAGING / 'helm/recommended.yaml'}"
    release = Release("driftless", store, "--set=founders=1", recommended)
    cluster = Cluster(program, release.pods())
    settings = cluster.execute(cluster.containers[0], "serve", "--check").splitlines()
    expect("founding = unanimous" in settings, "a wiped first pod would found by itself")
    with cluster.running(store):
        expect_ready(release, cluster)
        expect_replication(cluster)


def the_first_pod_can_order_an_explicit_founding(program: Path, store: Path) -> None:
    write_secret(store / "driftless", SECRETS)
    tls = write_certificate(store / "certificate", "driftless")
    values = "--set=settings.founding=explicit,tls.secretName=certificate"
    release = Release("driftless", store, values)
    cluster = Cluster(program, release.pods())
    with cluster.running(store):
        said = cluster.execute(cluster.containers[0], "found")
        expect(said == "founded a cluster of 3 nodes\n", said)
        expect_ready(release, cluster)
        expect_replication(cluster, *tls)


def tls_backups_and_monitoring_work(program: Path, store: Path) -> None:
    write_secret(store / "db", SECRETS)
    tls = write_certificate(store / "certificate", "db")
    (store / "shared").mkdir()
    release = Release(
        "db",
        store,
        "--set=replicas=4,tls.secretName=certificate,backups.claimName=shared",
        "--set=monitoring.podMonitor=true,monitoring.labels.release=prometheus",
        f"--set-file=monitoring.alerts={PACKAGING / 'alerts.yaml'}",
        f"--set-file=monitoring.dashboard={PACKAGING / 'grafana.json'}",
        "--set-json=settings.partitions=4",
        "--set=serviceAccount.create=true,podAnnotations.team=shop,zoneSpread=required",
    )
    account = release.find("ServiceAccount")["metadata"]["name"]
    expect(release.template.spec["serviceAccountName"] == account, "the pods have another account")
    (spread,) = release.template.spec["topologySpreadConstraints"]
    expect(spread["whenUnsatisfiable"] == "DoNotSchedule", "zones are only preferred")
    expect(release.find("PrometheusRule")["spec"]["groups"], "there are no alerts")
    dashboard = release.find("ConfigMap")["data"]["db.json"]
    expect(dashboard == (PACKAGING / "grafana.json").read_text(), "the dashboard has changed")
    cluster = Cluster(program, release.pods())
    with cluster.running(store):
        expect_ready(release, cluster)
        expect_replication(cluster, *tls)
        for pod in cluster.containers:
            until("it has a backup", partial(ask, cluster, pod, *tls, "save"))
            expect("driftless_backup_failed 0" in release.scrape(pod), "a backup has failed")
        backups = list((store / "shared").glob("*.resp.gz"))
        expect(len(backups) == len(cluster.containers), f"the claim holds {backups}")


def a_single_node_works_with_client_certificates(program: Path, store: Path) -> None:
    write_secret(store / "own", SECRETS)
    tls = write_certificate(store / "certificate", "db")
    release = Release(
        "db",
        store,
        "--set=replicas=1,founders=1,secretName=own,antiAffinity=preferred,storage.className=fast",
        "--set=tls.secretName=certificate,tls.clientCertificates=true",
        "--set=monitoring.podMonitor=true,monitoring.clientSecretName=certificate",
        "--set=image.pullSecrets={registry},nodeSelector.disk=ssd,tolerations[0].operator=Exists",
        '--set-json=settings={"maxmemory": 100000000, "sentinel-master-name": "$(NODE_NUM)"}',
    )
    cluster = Cluster(program, release.pods())
    (pod,) = cluster.containers
    settings = cluster.execute(pod, "serve", "--check").splitlines()
    for setting in ("maxmemory = 100000000", "sentinel-master-name = $(NODE_NUM)"):
        expect(setting in settings, f"the node lacks {setting}")
    with cluster.running(store):
        expect_ready(release, cluster)
        expect_replication(cluster, *tls, "--cert", "/tls/tls.crt", "--key", "/tls/tls.key")
        expect("driftless_partitions_held" in release.scrape(pod), "there are no metrics")


def nodes_accept_the_settings_for_s3(program: Path, store: Path) -> None:
    write_secret(store / "driftless", SECRETS)
    write_secret(store / "aws", {"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "secret"})
    s3 = "backups.s3.url=s3://backups/hourly,backups.s3.endpoint=http://127.0.0.1:8333"
    release = Release("driftless", store, f"--set={s3},backups.s3.secretName=aws")
    cluster = Cluster(program, release.pods())
    cluster.check_settings()
    settings = cluster.execute(cluster.containers[0], "serve", "--check").splitlines()
    for setting in ("backup-dir = s3://backups/hourly", "s3-endpoint = http://127.0.0.1:8333"):
        expect(setting in settings, f"the node lacks {setting}")


def chosen_zones_win_over_those_of_machines(program: Path, store: Path) -> None:
    write_secret(store / "driftless", SECRETS)
    for values, wanted in ZONE_VALUES.items():
        release = Release("driftless", store, f"--set={values}")
        pods = release.pods()
        pods[0] = release.pod(1, pods[0].address, "east")
        cluster = Cluster(program, pods)
        cluster.check_settings()
        lines = cluster.execute(pods[0], "serve", "--check").splitlines()
        zones = [it for it in lines if "zone = " in it and not it.endswith("(none)")]
        expect(zones == wanted, f"with {values}, the node has {zones}")


def zones_arrive_in_a_rollout_and_only_failures_alert(program: Path, store: Path) -> None:
    write_secret(store / routine.NAME, SECRETS)
    routine.play(program, store)


CHECKS = [
    the_manifest_is_up_to_date,
    wrong_values_are_refused,
    compose_starts_a_cluster,
    the_default_values_start_a_cluster,
    one_founder_starts_three_pods,
    the_first_pod_can_order_an_explicit_founding,
    tls_backups_and_monitoring_work,
    a_single_node_works_with_client_certificates,
    nodes_accept_the_settings_for_s3,
    chosen_zones_win_over_those_of_machines,
    zones_arrive_in_a_rollout_and_only_failures_alert,
    *main_image.CHECKS,
    *redis_image.CHECKS,
]


def build() -> Path:
    """Builds the node, and reuses what `cargo test --workspace` has compiled."""
    targets = "--workspace", "--bin=driftless", "--test=madsim"
    expect(subprocess.call(["cargo", "build", "--quiet", *targets], cwd=ROOT) == 0, "no build")
    return ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "debug/driftless"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--update", action="store_true", help="only write kubernetes.yaml anew")
    parser.add_argument("--program", type=Path, help="the node to run, instead of a debug build")
    parser.add_argument("words", nargs="*", help="run only the checks with one of these words")
    arguments = parser.parse_args()
    if arguments.update:
        MANIFEST.write_text(manifest())
        return
    program = (arguments.program or build()).resolve()
    checks = [it for it in CHECKS if any(word in it.__name__ for word in arguments.words or [""])]
    expect(checks, "no check has such a name")
    for check in checks:
        begun = time.monotonic()
        print(check.__name__.replace("_", " "), end=": ", flush=True)
        with tempfile.TemporaryDirectory(prefix="driftless-deployment-") as store:
            check(program, Path(store))
        print(f"ok in {time.monotonic() - begun:.1f} s")


if __name__ == "__main__":
    try:
        main()
    except Failure as failure:
        sys.exit(f"failed: {failure}")
