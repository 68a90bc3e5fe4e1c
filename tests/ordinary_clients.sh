#!/usr/bin/env bash
# Runs ordinary clients on a cluster of three nodes: redis-py with workers that wait in BRPOP, the
# cache of Django, ioredis, and the adapter of socket.io. None of them knows that it is a cluster.
# Keyspace 1 is eventual. There, the answers of a pipeline are compared with those of redis-server.
#
# Then come locks, rate limiters, a cache in the client, Sentinel, and the queues Celery, RQ, BullMQ
# and Sidekiq. Nodes are killed meanwhile.
#
# Before all that, go-redis, redis-py and ioredis send pipelines across ten killed leaders. With the
# argument `--failovers`, only this part runs.
#
# The queues and the batch calls of Django and redis-py also run on a cluster that grows from three
# nodes and one partition to five and 16. There, each node is killed in turn, and so is the coordinator
# of transactions. Dramatiq, django-cacheops and BullMQ under a prefix that is not colocated run there
# too, and BullMQ drains 5,000 jobs. With the argument `--partitions`, only this part runs.
#
# Last comes the table of tests/README.md: six libraries, in each of their modes, under a killed leader
# and a rolling restart. Each must write again, and must read no wrong or stale answer. With the argument
# `--table`, only this part runs. `--table --help` lists its options, such as `--redis redis-server` for
# the same table on Redis.
#
# First run `tests/ordinary_clients.sh --install`, which installs the libraries in target/clients,
# or in the folder that CLIENTS names.
# DRIFTLESS names a program to use instead of a release build. For a go-redis from a system package,
# set GO111MODULE=off and GOPATH.
set -euo pipefail
cd "$(dirname "$0")/.."
installed=${CLIENTS:-$PWD/target/clients}

if [[ ${1:-} == --install ]]; then
    mkdir -p "$installed"
    python3 -m venv "$installed/python"
    "$installed/python/bin/pip" install --quiet redis django celery rq packaging dramatiq django-cacheops \
        valkey-glide-sync
    npm install --silent --prefix "$installed" ioredis socket.io socket.io-client @socket.io/redis-adapter \
        bullmq redlock@4 rate-limiter-flexible redis
    shift
elif [[ ! -x $installed/python/bin/dramatiq || ! -d $installed/node_modules/redis ]]; then
    echo "The clients are not installed: run \`tests/ordinary_clients.sh --install\`. This needs python3 and npm." >&2
    exit 1
fi

if [[ ${1:-} != --partitions ]] && ! command -v go >/dev/null; then
    echo "This needs Go 1.21 or later. On Debian and Ubuntu: apt install golang-go" >&2
    exit 1
fi

if [[ ! ${1:-} =~ ^--(failovers|partitions|table)$ ]] && ! command -v redis-server >/dev/null; then
    echo "This needs redis-server. On Debian and Ubuntu: apt install redis-server" >&2
    exit 1
fi

if [[ ! ${1:-} =~ ^--(failovers|table)$ ]] && ! command -v sidekiq >/dev/null; then
    echo "This needs Sidekiq: gem install sidekiq. On Debian and Ubuntu: apt install ruby-sidekiq" >&2
    exit 1
fi

[[ -n ${DRIFTLESS:-} ]] || cargo build --release --bin driftless
driftless=${DRIFTLESS:-target/release/driftless}
# All ports of the nodes lie below those of outgoing connections.
port=$((12000 + RANDOM % 2000))
export NODE_PATH=$installed/node_modules PYTHONDONTWRITEBYTECODE=1 PYTHONUNBUFFERED=1

# Takes a folder, and a name for its program. Go finds version 9 of a system package only for a module
# within GOPATH.
build_go() (
    mkdir -p "$installed/go/src/$2"
    cp "tests/ordinary_clients/$1"/* "$installed/go/src/$2"
    cd "$installed/go/src/$2"
    [[ ${GO111MODULE:-} == off ]] || go mod tidy
    GOPATH=$(go env GOPATH):$installed/go go build -buildvcs=false -o "$installed/$2"
)

table() {
    build_go writers/go writer
    cargo build --quiet --locked --manifest-path tests/ordinary_clients/writers/rust/Cargo.toml \
        --target-dir "$installed/rust"
    "$installed/python/bin/python" tests/ordinary_clients/table.py "$driftless" "$installed" "$port" "$@"
}

if [[ ${1:-} == --table ]]; then
    table "${@:2}"
    exit
fi

data=$(mktemp -d)
stop() {
    "$driftless" cluster stop --data-dir "$data" >/dev/null || true
    rm -rf "$data"
}
trap stop EXIT

if [[ ${1:-} != --failovers ]]; then
    "$driftless" cluster start --nodes 3 --first-port "$port" --data-dir "$data" --detach >/dev/null
    spread=("$installed/python/bin/python" tests/ordinary_clients/spread.py "$driftless" "$data" "$port")
    "${spread[@]}" 2 grow
    REDIS_URL=redis://127.0.0.1:$((port + 3)) node tests/ordinary_clients/bullmq.cjs scattered drain 0 5000
    "${spread[@]}" 5 kill 1 2 3 4
    "${spread[@]}" 1 kill 5
    [[ ${1:-} != --partitions ]] || exit 0
    stop
    data=$(mktemp -d)
fi

build_go pipelines_go pipelines
start=("$driftless" cluster start --nodes 3 --first-port "$port" --data-dir "$data" --eventual 1 --detach)
"${start[@]}" >/dev/null

"$installed/python/bin/python" tests/ordinary_clients/failovers.py "$installed/pipelines" "$port" "${start[@]}"
[[ ${1:-} != --failovers ]] || exit 0
"$installed/python/bin/python" tests/ordinary_clients/clients.py "$port"
node tests/ordinary_clients/clients.cjs "$port"
"$installed/python/bin/python" tests/ordinary_clients/applications.py "$port" "${start[@]}"
stop
trap - EXIT
table
echo "all ordinary clients work"
