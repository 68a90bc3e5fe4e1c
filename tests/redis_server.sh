#!/usr/bin/env bash
# Compares the program under the name `redis-server` with Redis: see tests/README.md. Arguments
# choose rows by a part of their names. `--times` measures starts and writes instead, and
# `--fixtures` runs the test fixtures of other projects.
# BIN names another program than the debug build, and REDIS_SERVER another Redis. It needs root.
set -euo pipefail
cd "$(dirname "$0")/.."

if [[ -z ${BIN:-} ]]; then
    # This reuses what `cargo test --workspace` has compiled; see `build` in src/cargo.rs.
    cargo build --quiet --workspace --bin driftless --test madsim
    BIN=${CARGO_TARGET_DIR:-target}/debug/driftless
fi
if ! REDIS_SERVER=$(command -v "${REDIS_SERVER:-redis-server}"); then
    echo "This needs Redis 7 or later. On Debian and Ubuntu: apt install redis-server" >&2
    exit 1
fi
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
ln -s "$(realpath -e "$BIN")" "$scratch/redis-server"
export PYTHONDONTWRITEBYTECODE=1 PYTHONUNBUFFERED=1

# The servers have a network of their own, so they can use any address and port.
if [[ ${1:-} == --times ]]; then
    unshare --net python3 tests/redis_server/times.py "$REDIS_SERVER" "$scratch/redis-server"
    exit
elif [[ ${1:-} != --fixtures ]]; then
    unshare --net python3 tests/redis_server/compare.py \
        "$REDIS_SERVER" "$scratch/redis-server" "$@"
    exit
fi

python3 -m venv "$scratch/venv"
"$scratch/venv/bin/pip" install --quiet --disable-pip-version-check pytest-redis==5.0.1
npm install --silent --ignore-scripts --prefix "$scratch" redis-server@1.2.2 ioredis@6.2.0
cp tests/redis_server/fixture* "$scratch"
cd "$scratch"
PATH=$scratch:$PATH unshare --net sh -ec 'ip link set lo up
    venv/bin/pytest --quiet -p no:cacheprovider fixture_test.py
    node fixture.cjs'
