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


class Release:
    """The checked objects of a release. Each Secret and each claim is a folder in `store`."""

    def __init__(self, name: str, store: Path, *flags: str) -> None:
        run("helm", "lint", "--strict", CHART, f"--kube-version={KUBERNETES}", *flags)
        self.store = store
        self.objects: list[Object] = list(filter(None, yaml.safe_load_all(render(name, *flags))))
        for each in self.objects:
            # Kubernetes has no schema for the kinds of the Prometheus Operator.
            if each["apiVersion"] != "monitoring.coreos.com/v1":
                _validate(each)
        self.node = self.find("StatefulSet")["spec"]["template"]["spec"]["containers"][0]

    def find(self, kind: str) -> Object:
        found = [each for each in self.objects if each["kind"] == kind]
        expect(len(found) == 1, f"the release has {len(found)} of the kind {kind}")
        return found[0]

    def pods(self) -> list[Container]:
        spec = self.find("StatefulSet")["spec"]
        addresses = enumerate(new_addresses(spec["replicas"]), spec["ordinals"]["start"])
        return [self._pod(ordinal, address) for ordinal, address in addresses]

    def probe(self, cluster: Cluster, pod: Container) -> None:
        """Fails unless all three probes of a pod succeed."""
        for probe in (self.node[f"{kind}Probe"] for kind in ("startup", "liveness", "readiness")):
            if "exec" in probe:
                cluster.execute(pod, *probe["exec"]["command"][1:])
            elif "tcpSocket" in probe:
                connect(pod.address, self._port(probe["tcpSocket"])).close()
            else:
                # The kubelet accepts any certificate.
                tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
                tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
                self._get(pod, probe["httpGet"], tls, {})

    def scrape(self, pod: Container) -> str:
        """The metrics of a pod, fetched as the PodMonitor says."""
        monitor = self.find("PodMonitor")["spec"]
        labels = self.find("StatefulSet")["spec"]["template"]["metadata"]["labels"]
        expect(monitor["selector"]["matchLabels"] == labels, "the PodMonitor selects no pod")
        (endpoint,) = monitor["podMetricsEndpoints"]
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        files = endpoint.get("tlsConfig", {})
        if "ca" in files:
            tls.load_verify_locations(self._file(files["ca"]["secret"]))
        if "cert" in files:
            tls.load_cert_chain(self._file(files["cert"]["secret"]), self._file(files["keySecret"]))
        token = self._file(endpoint["authorization"]["credentials"]).read_text()
        return self._get(pod, endpoint, tls, {"Authorization": f"Bearer {token}"})

    def _pod(self, ordinal: int, address: str) -> Container:
        stateful_set = self.find("StatefulSet")
        name, spec = f"{stateful_set['metadata']['name']}-{ordinal}", stateful_set["spec"]
        fields = {
            "metadata.labels['apps.kubernetes.io/pod-index']": str(ordinal),
            "metadata.namespace": NAMESPACE,
            "status.podIP": address,
        }
        claims = (claim["metadata"]["name"] for claim in spec["volumeClaimTemplates"])
        volumes = {claim: f"{claim}-{name}" for claim in claims}
        for volume in spec["template"]["spec"].get("volumes", []):
            secret, claim = volume.get("secret"), volume.get("persistentVolumeClaim")
            volumes[volume["name"]] = secret["secretName"] if secret else claim["claimName"]
        mounts = self.node["volumeMounts"]
        folders = {mount["mountPath"]: self.store / volumes[mount["name"]] for mount in mounts}
        return Container(f"{name}.{spec['serviceName']}", address, self._variables(fields), folders)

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
            elif (file := self._file(source["secretKeyRef"])).exists():
                variables[name] = file.read_text()
            else:
                expect(source["secretKeyRef"].get("optional"), f"no Secret has a value for {name}")
        return variables

    def _file(self, reference: dict[str, str]) -> Path:
        return self.store / reference["name"] / reference["key"]

    def _port(self, target: Object) -> int:
        ports: dict[str, int] = {port["name"]: port["containerPort"] for port in self.node["ports"]}
        return ports[target["port"]]

    def _get(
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


def _validate(each: Object) -> None:
    try:
        kubernetes_validate.validate(each, KUBERNETES, strict=True)
    except kubernetes_validate.ValidationError as error:
        raise Failure(f"{each['kind']}: {list(error.path)}: {error.message}") from error
