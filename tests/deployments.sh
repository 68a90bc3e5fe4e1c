#!/usr/bin/env bash
# Checks the Compose file, the Helm chart and the images: see tests/deployments/check.py, which gets
# the arguments. The checks of the images need root.
# Installs missing tools in target/tools: libraries by pip, and programs by micromamba.
# Only promtool comes from a package of Debian, which is unpacked there and not installed.
set -euo pipefail
cd "$(dirname "$0")/.."
tools=$PWD/target/tools/deployments
export PATH=$PATH:$tools/programs/bin:$tools/debian/usr/bin:/usr/sbin PYTHONPATH=$tools/python

has() { command -v "$1" >/dev/null; }
has_programs() { has helm && { has docker-compose || docker compose version &>/dev/null; }; }
has_libraries() { python3 -c 'import kubernetes_validate, yaml' 2>/dev/null; }

need() {
    echo "This needs $1" >&2
    exit 1
}

# Older versions of Debian and Ubuntu have promtool in the package of Prometheus.
unpack_promtool() (
    mkdir -p "$tools/debian" && cd "$tools/debian" &&
        { timeout 120 apt-get download promtool || timeout 120 apt-get download prometheus; } &>/dev/null &&
        dpkg-deb --fsys-tarfile ./*.deb | tar -x ./usr/bin/promtool &&
        rm ./*.deb
)

if ! has_programs && has micromamba; then
    timeout 120 micromamba create --quiet --yes --prefix "$tools/programs" --channel conda-forge \
        kubernetes-helm docker-compose || true
fi
has_programs || need "helm and Docker Compose, or micromamba to install them. No Docker engine has to run"
if ! has promtool && has apt-get; then
    unpack_promtool || { timeout 60 apt-get update -qq && unpack_promtool; } || true
fi
has promtool || need "promtool, which comes with Prometheus"
has openssl || need "openssl. On Debian and Ubuntu: apt install openssl"
has ip || need "ip. On Debian and Ubuntu: apt install iproute2"
if ! has_libraries; then
    timeout 120 python3 -m pip install --quiet --disable-pip-version-check --root-user-action ignore \
        --no-compile --target "$tools/python" --requirement tests/deployments/requirements.txt || true
fi
has_libraries || need "the libraries in tests/deployments/requirements.txt: install python3 with pip"

exec python3 -B tests/deployments/check.py "$@"
