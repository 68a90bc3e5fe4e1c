"""Renders the Helm chart, and does with its objects what Kubernetes and Prometheus would do."""

import http.client
import re
import ssl
from pathlib import Path
from typing import Any

import kubernetes_validate
import yaml

from containers import Cluster, Container, new_addresses
from programs import PACKAGING, Failure, connect, expect, run

CHART = PACKAGING / "helm"
# The oldest version that the chart supports.
KUBERNETES = "1.31.0"
NAMESPACE = "shop"

Object = dict[str, Any]


def render(name: str, *flags: str) -> str:
    where = f"--namespace={NAMESPACE}", f"--kube-version={KUBERNETES}"
    return run("helm", "template", name, CHART, *where, *flags)


class PodSpec:
    """What a kubelet makes of a pod. Each Secret and each claim is a folder in `store`."""

    def __init__(self, spec: Object, store: Path) -> None:
        self.spec, self.store = spec, store
        self.node: Object = spec["containers"][0]

    def container(
        self, host_name: str, address: str, claims: dict[str, str], zone: str = ""
    ) -> Container:
        """The container of a pod. `claims` are the volumes that a template does not list."""
        ordinal = host_name.partition(".")[0].rpartition("-")[2]
        fields = {
            "metadata.labels['apps.kubernetes.io/pod-index']": ordinal,
            # A label that the pod lacks gives an empty variable.
            "metadata.labels['topology.kubernetes.io/zone']": zone,
            "metadata.namespace": NAMESPACE,
            "status.podIP": address,
        }
        volumes = dict(claims)
        for volume in self.spec.get("volumes", []):
            secret, claim = volume.get("secret"), volume.get("persistentVolumeClaim")
            if "emptyDir" in volume:
                volumes[volume["name"]] = f"{volume['name']}-{host_name}"
            else:
                volumes[volume["name"]] = secret["secretName"] if secret else claim["claimName"]
        mounts = self.node["volumeMounts"]
        folders = {mount["mountPath"]: self.store / volumes[mount["name"]] for mount in mounts}
        return Container(host_name, address, self._variables(fields), folders)

    def probe(self, kind: str, cluster: Cluster, pod: Container) -> None:
        """Fails unless the startup, liveness or readiness probe succeeds."""
        probe = self.node[f"{kind}Probe"]
        if "exec" in probe:
            cluster.execute(pod, *probe["exec"]["command"][1:])
        elif "tcpSocket" in probe:
            connect(pod.address, self._port(probe["tcpSocket"])).close()
        else:
            # The kubelet accepts any certificate.
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
            self.get(pod, probe["httpGet"], tls, {})

    def _variables(self, fields: dict[str, str]) -> dict[str, str]:
        variables: dict[str, str] = {}
        for variable in self.node["env"]:
            name, source = variable["name"], variable.get("valueFrom", {})
            if "value" in variable:
                variables[name] = re.sub(
                    r"\$\$|\$\((\w+)\)",
                    lambda found: variables[found[1]] if found[1] else "$",
                    variable["value"],
                )
            elif "fieldRef" in source:
                variables[name] = fields[source["fieldRef"]["fieldPath"]]
            elif (file := self.file(source["secretKeyRef"])).exists():
                variables[name] = file.read_text()
            else:
                expect(source["secretKeyRef"].get("optional"), f"no Secret has a value for {name}")
        return variables

    def file(self, reference: dict[str, str]) -> Path:
        return self.store / reference["name"] / reference["key"]

    def _port(self, target: Object) -> int:
        ports: dict[str, int] = {port["name"]: port["containerPort"] for port in self.node["ports"]}
        return ports[target["port"]]

    def get(
        self, pod: Container, target: Object, tls: ssl.SSLContext, headers: dict[str, str]
    ) -> str:
        connection = http.client.HTTPConnection(pod.address, self._port(target))
        connection.sock = connect(pod.address, self._port(target))
        if target.get("scheme", "").lower() == "https":
            name = target.get("tlsConfig", {}).get("serverName")
            connection.sock = tls.wrap_socket(connection.sock, server_hostname=name)
        with connection.sock:
            connection.request("GET", target["path"], headers=headers)
            response = connection.getresponse()
            body = response.read().decode()
        expect(response.status == 200, f"{target['path']}: {response.status} {body}")
        return body


class Release:
    """The checked objects of a release."""

    def __init__(self, name: str, store: Path, *flags: str) -> None:
        run("helm", "lint", "--strict", CHART, f"--kube-version={KUBERNETES}", *flags)
        self.objects: list[Object] = list(filter(None, yaml.safe_load_all(render(name, *flags))))
        for each in self.objects:
            # Kubernetes has no schema for the kinds of the Prometheus Operator.
            if each["apiVersion"] != "monitoring.coreos.com/v1":
                _validate(each)
        self.template = PodSpec(self.find("StatefulSet")["spec"]["template"]["spec"], store)

    def find(self, kind: str) -> Object:
        found = [each for each in self.objects if each["kind"] == kind]
        expect(len(found) == 1, f"the release has {len(found)} of the kind {kind}")
        return found[0]

    def pods(self) -> list[Container]:
        """All pods, on machines without zones."""
        spec = self.find("StatefulSet")["spec"]
        addresses = enumerate(new_addresses(spec["replicas"]), spec["ordinals"]["start"])
        return [self.pod(ordinal, address, "") for ordinal, address in addresses]

    def pod(self, ordinal: int, address: str, zone: str) -> Container:
        stateful_set = self.find("StatefulSet")
        spec, name = stateful_set["spec"], f"{stateful_set['metadata']['name']}-{ordinal}"
        claims = [claim["metadata"]["name"] for claim in spec["volumeClaimTemplates"]]
        volumes = {claim: f"{claim}-{name}" for claim in claims}
        return self.template.container(f"{name}.{spec['serviceName']}", address, volumes, zone)

    def probe(self, cluster: Cluster, pod: Container) -> None:
        """Fails unless all three probes of a pod succeed."""
        for kind in ("startup", "liveness", "readiness"):
            self.template.probe(kind, cluster, pod)

    def scrape(self, pod: Container) -> str:
        """The metrics of a pod, fetched as the PodMonitor says."""
        monitor = self.find("PodMonitor")["spec"]
        labels = self.find("StatefulSet")["spec"]["template"]["metadata"]["labels"]
        expect(monitor["selector"]["matchLabels"] == labels, "the PodMonitor selects no pod")
        (endpoint,) = monitor["podMetricsEndpoints"]
        tls, file = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT), self.template.file
        files = endpoint.get("tlsConfig", {})
        if "ca" in files:
            tls.load_verify_locations(file(files["ca"]["secret"]))
        if "cert" in files:
            tls.load_cert_chain(file(files["cert"]["secret"]), file(files["keySecret"]))
        token = file(endpoint["authorization"]["credentials"]).read_text()
        return self.template.get(pod, endpoint, tls, {"Authorization": f"Bearer {token}"})


def _validate(each: Object) -> None:
    try:
        kubernetes_validate.validate(each, KUBERNETES, strict=True)
    except kubernetes_validate.ValidationError as error:
        raise Failure(f"{each['kind']}: {list(error.path)}: {error.message}") from error
