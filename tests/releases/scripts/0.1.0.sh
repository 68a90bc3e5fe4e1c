#!/usr/bin/env bash
# A node takes commands once its port is open, ends with 0 after SIGTERM, and keeps its keys.
# shellcheck source=tests/releases/scripts/common.sh
. "$(dirname "$0")/common.sh"

use_own_ports
for run in 1 2; do
    driftless serve --data-dir data &
    await is_open "$PORT"
    prints "$run" driftless cli -p "$PORT" incr runs
    kill $!
    wait $!
done
rm -rf data
