#!/usr/bin/env bash
# Installs the Python client into a new virtual environment, lints it, and tests it with mocks and
# real nodes. pytest gets the arguments. BIN names another program than the debug build.
set -euo pipefail
cd "$(dirname "$0")/.."

if [[ -z ${BIN:-} ]]; then
    # This reuses what `cargo test --workspace` has compiled; see `build` in src/cargo.rs.
    cargo build --quiet --workspace --bin driftless --test madsim
    BIN=${CARGO_TARGET_DIR:-target}/debug/driftless
fi
BIN=$(realpath -e "$BIN")
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
if ! python3 -m venv "$scratch/venv"; then
    echo "This needs Python 3.11 or newer with venv. On Debian and Ubuntu: apt install python3-venv" >&2
    exit 1
fi
export BIN PATH=$scratch/venv/bin:$PATH PYTHONDONTWRITEBYTECODE=1

cd node/python
timeout 300 pip install --quiet --disable-pip-version-check --no-compile '.[test]'
ruff check --no-cache
ruff format --no-cache --check
mypy --strict --cache-dir /dev/null src
pytest --quiet -p no:cacheprovider --basetemp "$scratch/tests" "$@"
