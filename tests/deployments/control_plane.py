"""A real API server and controller manager of Kubernetes, on loopback."""

import http.client
import json
import secrets
import ssl
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from chart import NAMESPACE, Object
from programs import PATIENCE_S, Failure, run, until

PORT = 6443
ETCD = "http://127.0.0.1:2379"
CONTROLLERS = "statefulset,disruption,garbagecollector,serviceaccount"
# The paths of the objects in the namespace of the tests.
CORE = f"/api/v1/namespaces/{NAMESPACE}"
APPS = f"/apis/apps/v1/namespaces/{NAMESPACE}"


class Refusal(Failure):
    """The API server has answered with an error."""


class Api:
    """An administrator's access to the API server, whose files are in `folder`."""

    def __init__(self, folder: Path) -> None:
        self.token = secrets.token_hex()
        self.config = folder / "kubeconfig"
        self.certificate = folder / "apiserver.crt"
        cluster = {
            "server": f"https://127.0.0.1:{PORT}",
            "certificate-authority": str(self.certificate),
        }
        config = {
            "clusters": [{"name": "test", "cluster": cluster}],
            "users": [{"name": "test", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
            "current-context": "test",
        }
        self.config.touch(mode=0o600)
        self.config.write_text(json.dumps(config))

    def call(self, method: str, path: str, body: Object | None = None) -> Object:
        tls = ssl.create_default_context(cafile=self.certificate)
        connection = http.client.HTTPSConnection("127.0.0.1", PORT, timeout=PATIENCE_S, context=tls)
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": kind}
        try:
            connection.request(method, path, json.dumps(body) if body else None, headers)
            response = connection.getresponse()
            text = response.read().decode()
        finally:
            connection.close()
        if response.status >= 300:
            raise Refusal(f"{method} {path}: {text}")
        answer: Object = json.loads(text)
        return answer

    def helm(self, *words: str | Path) -> str:
        return run("helm", f"--kubeconfig={self.config}", f"--namespace={NAMESPACE}", *words)


@contextmanager
def running(folder: Path) -> Iterator[Api]:
    """Runs a new control plane with an empty namespace. There is no scheduler, and no machine."""
    folder.mkdir()
    api, key, tokens = Api(folder), folder / "accounts.key", folder / "tokens.csv"
    run("openssl", "genrsa", "-out", key, "2048")
    tokens.write_text(f"{api.token},admin,1,system:masters\n")
    with ExitStack() as stack:

        def start(program: str, *flags: str) -> None:
            with (folder / f"{program}.log").open("w") as log:
                process = subprocess.Popen([program, *flags], stdout=log, stderr=log)
            stack.enter_context(process)
            stack.callback(process.kill)

        start(
            "etcd",
            f"--data-dir={folder / 'etcd'}",
            f"--listen-client-urls={ETCD}",
            f"--advertise-client-urls={ETCD}",
        )
        start(
            "kube-apiserver",
            f"--etcd-servers={ETCD}",
            f"--cert-dir={folder}",
            f"--secure-port={PORT}",
            "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1",
            "--endpoint-reconciler-type=none",
            "--service-cluster-ip-range=10.0.0.0/24",
            f"--token-auth-file={tokens}",
            f"--service-account-key-file={key}",
            f"--service-account-signing-key-file={key}",
            "--service-account-issuer=test",
            # A deleted claim is gone at once, like the local disk of a machine that is replaced.
            "--disable-admission-plugins=StorageObjectInUseProtection",
        )
        namespace = {"metadata": {"name": NAMESPACE}}
        until("the API server runs", lambda: api.call("POST", "/api/v1/namespaces", namespace), 180)
        start(
            "kube-controller-manager",
            f"--kubeconfig={api.config}",
            f"--controllers={CONTROLLERS}",
            "--leader-elect=false",
            "--secure-port=0",
        )
        until("the controllers run", lambda: api.call("GET", f"{CORE}/serviceaccounts/default"))
        yield api
