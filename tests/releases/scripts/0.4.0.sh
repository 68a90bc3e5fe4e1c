#!/usr/bin/env bash
# `restore` brings back the keys of an earlier time, and those of a stopped node can be exported.
# shellcheck source=tests/releases/scripts/common.sh
. "$(dirname "$0")/common.sh"

use_own_ports
driftless serve --data-dir data --retention-s 3600 &
await driftless health
prints OK driftless cli -p "$PORT" set greeting hello
before=$(($(date +%s) + 1))
is_later() { (($(date +%s) > before + 1)); }
await is_later
prints 1 driftless cli -p "$PORT" del greeting
driftless restore --until "$before" --yes -p "$PORT"
prints hello driftless cli -p "$PORT" get greeting
kill $!
wait $!
driftless export data --output keys.resp
grep -q greeting keys.resp
rm -rf data
