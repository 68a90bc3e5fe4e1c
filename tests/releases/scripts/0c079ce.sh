#!/usr/bin/env bash
# A local cluster serves as soon as its start has returned, and is empty after its deletion.
# shellcheck source=tests/releases/scripts/common.sh
. "$(dirname "$0")/common.sh"

for _ in 1 2; do
    driftless cluster start --detach --first-port "$PORT" --data-dir cluster
    prints 1 driftless cli -p "$PORT" incr runs
    prints 1 driftless cli -p $((PORT + 2)) get runs
    driftless cluster stop --data-dir cluster
    rm -rf cluster
done
