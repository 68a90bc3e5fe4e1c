#!/usr/bin/env bash
# Runs LangGraph and LangChain in Python and Node.js, RedisVL, redis-om and redis-py on search indexes,
# and the programs of docs/search.md. They connect as the user `app` to clusters of `driftless init`,
# whose leader is killed, and then all nodes. `--help` lists the options.
#
# It installs the libraries in target/search-libraries, or in the environment that VENV names.
# DRIFTLESS names a program to use instead of a release build.
set -euo pipefail
cd "$(dirname "$0")/.."
venv=${VENV:-$PWD/target/search-libraries}

if [[ ! -x $venv/bin/pip ]] && ! python3 -m venv "$venv"; then
    echo "This needs Python 3.11 or newer with venv. On Debian and Ubuntu: apt install python3-venv" >&2
    exit 1
fi
"$venv/bin/pip" install --quiet --disable-pip-version-check --requirement tests/search_libraries/requirements.txt
# LangGraph's AsyncRedisStore works with no later release.
[[ -d $venv/older ]] ||
    "$venv/bin/pip" install --quiet --disable-pip-version-check --no-deps --target "$venv/older" redisvl==0.27.2
if ! hash node npm 2>/dev/null; then
    echo "This needs Node.js 26 and npm." >&2
    exit 1
fi
cp -R tests/search_libraries/node "$venv"
npm install --loglevel error --no-audit --no-fund --engine-strict --ignore-scripts --prefix "$venv/node" >/dev/null

[[ -n ${DRIFTLESS:-} ]] || cargo build --locked --release --bin driftless
export PYTHONDONTWRITEBYTECODE=1 PYTHONUNBUFFERED=1
exec "$venv/bin/python" tests/search_libraries/check.py "${DRIFTLESS:-target/release/driftless}" "$@"
