#!/usr/bin/env bash
# Checks the pages of a cluster and of a simulated run in headless Chromium. Installs the browser if
# it is missing and the system allows it.
set -euo pipefail
cd "$(dirname "$0")/.."

missing() { ! command -v chromedriver >/dev/null; }

if missing && [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null; then
    (timeout 60 apt-get update -qq && timeout 420 apt-get install -y -qq --no-install-recommends chromium-driver chromium) \
        >/dev/null 2>&1 || true
fi
if missing; then
    echo "This needs chromedriver. On Debian: apt install chromium chromium-driver" >&2
    exit 1
fi
# This reuses what `cargo test --workspace` has compiled; see `build` in src/cargo.rs.
cargo build --quiet --workspace --bin page --test madsim
status=0
"${CARGO_TARGET_DIR:-target}/debug/page" "$@" || status=$?
# Exit code 3: the browser does not run on this machine.
if [ "$status" = 3 ]; then
    echo "The browser does not run here: install a Chromium that fits chromedriver" >&2
fi
exit "$status"
