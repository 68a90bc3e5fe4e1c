#!/usr/bin/env bash
# A backup brings the keys of both kinds of keyspaces into a new node.
# shellcheck source=tests/releases/scripts/common.sh
. "$(dirname "$0")/common.sh"

use_own_ports
export DATA_DIR=data DRIFTLESS_EVENTUAL=8
start() {
    driftless serve &
    await prints 0 driftless cli -p "$PORT" -n 8 exists anything
}

start
prints OK driftless cli -p "$PORT" set order 1
prints OK driftless cli -p "$PORT" -n 8 set visits 2
driftless cli -p "$PORT" --save backup.resp
kill -KILL $!
wait $! || true
rm -rf data

start
driftless cli -p "$PORT" --load backup.resp
prints 1 driftless cli -p "$PORT" get order
prints 2 driftless cli -p "$PORT" -n 8 get visits
kill $!
wait $!
rm -rf data
