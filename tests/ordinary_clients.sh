#!/usr/bin/env bash
# Runs ordinary clients on a cluster of three nodes: redis-py with workers that wait in BRPOP, the
# cache of Django, ioredis, and the adapter of socket.io. None of them knows that it is a cluster.
# Keyspace 1 is eventual. There, the answers of a pipeline are compared with those of redis-server.
#
# First run `tests/ordinary_clients.sh --install`, which installs the libraries in target/clients.
set -euo pipefail
cd "$(dirname "$0")/.."
installed=$PWD/target/clients

if [[ ${1:-} == --install ]]; then
    mkdir -p "$installed"
    python3 -m venv "$installed/python"
    "$installed/python/bin/pip" install --quiet redis django
    npm install --silent --prefix "$installed" ioredis socket.io socket.io-client @socket.io/redis-adapter
elif [[ ! -x $installed/python/bin/python || ! -d $installed/node_modules/ioredis ]]; then
    echo "The clients are not installed: run \`tests/ordinary_clients.sh --install\`. This needs python3 and npm." >&2
    exit 1
fi

if ! command -v redis-server >/dev/null; then
    echo "This needs redis-server. On Debian and Ubuntu: apt install redis-server" >&2
    exit 1
fi

cargo build --release --bin driftless
driftless=target/release/driftless
data=$(mktemp -d)
port=$((20000 + RANDOM % 20000))
stop() {
    "$driftless" cluster stop --data-dir "$data" >/dev/null || true
    rm -rf "$data"
}
trap stop EXIT
"$driftless" cluster start --nodes 3 --first-port "$port" --data-dir "$data" --eventual 1 --detach >/dev/null

"$installed/python/bin/python" tests/ordinary_clients/clients.py "$port"
NODE_PATH=$installed/node_modules node tests/ordinary_clients/clients.cjs "$port"
echo "all ordinary clients work"
