#!/usr/bin/env bash
# Runs the Helm chart under the controllers of Kubernetes: see tests/deployments/rollouts.py, which
# gets the arguments. Needs Linux and root. Installs missing tools in target/tools: libraries by
# pip, and programs by micromamba.
set -euo pipefail
cd "$(dirname "$0")/.."
tools=$PWD/target/tools/kubernetes
export PATH=$PATH:$tools/programs/bin PYTHONPATH=$tools/python

has() { for program; do command -v "$program" >/dev/null || return; done; }
has_programs() { has etcd kube-apiserver kube-controller-manager helm; }
has_libraries() { python3 -c 'import kubernetes_validate, yaml' 2>/dev/null; }

need() {
    echo "This needs $1" >&2
    exit 1
}

if ! has_programs && has micromamba; then
    timeout 300 micromamba create --quiet --yes --prefix "$tools/programs" --channel conda-forge \
        etcd kubernetes-server kubernetes-helm || true
fi
has_programs || need "etcd, the servers of Kubernetes and helm, or micromamba to install them"
has openssl ip tc || need "openssl, ip and tc. On Debian and Ubuntu: apt install openssl iproute2"
unshare --net true || need "the right to make a network namespace: run it as root"
if ! has_libraries; then
    timeout 120 python3 -m pip install --quiet --disable-pip-version-check --root-user-action ignore \
        --no-compile --target "$tools/python" --requirement tests/deployments/requirements.txt || true
fi
has_libraries || need "the libraries in tests/deployments/requirements.txt: install python3 with pip"

exec python3 -B tests/deployments/rollouts.py "$@"
