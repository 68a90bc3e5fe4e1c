#!/usr/bin/env bash
# Test runs that wait neither for a reply nor for the end of their node. Then a password from Windows.
# shellcheck source=tests/releases/scripts/common.sh
. "$(dirname "$0")/common.sh"

for _ in 1 2; do
    driftless serve --first-port "$PORT" --data-dir data &
    await is_open "$PORT"
    echo 'INCR runs' >"/dev/tcp/127.0.0.1/$PORT"
    await prints 1 driftless cli -p "$PORT" get runs
    kill $!
    # The node may add a file meanwhile.
    await rm -rf data
    wait $!
    [[ ! -e data ]] || exit 1
done

password=$'swordfish\r'
DRIFTLESS_PASSWORD=$password driftless serve --first-port "$PORT" --data-dir data &
await is_open "$PORT"
prints OK driftless cli -p "$PORT" -a "$password" set greeting hello
kill $!
wait $!
rm -rf data
