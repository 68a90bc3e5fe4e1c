#!/usr/bin/env bash
# As in a container: variables give the settings, and `health` tells when the node serves.
# shellcheck source=tests/releases/scripts/common.sh
. "$(dirname "$0")/common.sh"

use_own_ports
export DATA_DIR=data DRIFTLESS_PASSWORD=swordfish
driftless serve &
await driftless health
prints OK driftless cli -p "$PORT" set greeting hello
await driftless status -p "$PORT"
driftless ring set grace-s 900 --wait -p "$PORT"
kill -INT $!
wait $!
if driftless health; then exit 1; fi
rm -rf data
