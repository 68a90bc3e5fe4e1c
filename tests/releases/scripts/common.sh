# shellcheck shell=bash
# What all scripts share. They run in an empty folder, with `driftless` in PATH. PORT and the next two
# ports are free, and so are the other ports of nodes that have them as their first.
set -euo pipefail

clean_up() {
    jobs -p | xargs kill -KILL 2>/dev/null || true
    [[ ! -d cluster ]] || driftless cluster stop --data-dir cluster
}
trap clean_up EXIT

# Repeats a command until it succeeds.
await() {
    local end=$((SECONDS + 60))
    until "$@"; do
        ((SECONDS < end)) || { echo "never succeeded: $*" && exit 1; }
        sleep 0.005
    done
}

is_open() { { : <>"/dev/tcp/127.0.0.1/$1"; } 2>/dev/null; }

# Whether a command prints exactly this.
prints() {
    local expected=$1 said
    shift
    said=$("$@") || true
    [[ $said == "$expected" ]] || { echo "$*: '$said' instead of '$expected'" && return 1; }
}

# The variables with which releases before 0.4.0 move a node to other ports.
use_own_ports() {
    export DRIFTLESS_PORT=$PORT GOSSIP_PORT=$((PORT + 10000))
    export DRIFTLESS_CLUSTER_PORT=0 DRIFTLESS_LINES_PORT=0 DRIFTLESS_HTTP_PORT=$((PORT + 1622)) GRPC_PORT=0
}
