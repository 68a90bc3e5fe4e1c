#!/usr/bin/env bash
# Two founders with a password from Windows start one after the other, and one URL names both.
# shellcheck source=tests/releases/scripts/common.sh
. "$(dirname "$0")/common.sh"

export DRIFTLESS_PASSWORD=$'swordfish\r' TOTAL_NODES=2 PEERS=127.0.0.1:$((PORT + 10000)),127.0.0.1:$((PORT + 10001))
nodes=()
for node in 1 2; do
    port=$((PORT + node - 1))
    driftless serve --node-num "$node" --first-port "$port" --data-dir "data/$node" &
    nodes+=($!)
    await driftless health --first-port "$port"
done
export DRIFTLESS_URL=redis://swordfish@127.0.0.1:$PORT,127.0.0.1:$((PORT + 1))
await driftless status
prints OK driftless cli set greeting hello
prints hello driftless cli -p $((PORT + 1)) get greeting
kill "${nodes[@]}"
for node in "${nodes[@]}"; do wait "$node"; done
rm -rf data
