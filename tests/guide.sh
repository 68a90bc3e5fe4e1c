#!/usr/bin/env bash
# Runs the commands of docs/deploy.md as they are written: see tests/guide/check.py. Root installs
# missing tools, and then runs the check as the user nobody. DRIFTLESS names a program to use instead
# of a debug build.
set -euo pipefail
cd "$(dirname "$0")/.."
# The user nobody may not be able to run the Python in a home folder.
export PATH=/usr/sbin:/usr/bin:/sbin:/bin:$PATH

has_tools() { hash haproxy ip systemd-analyze python3 nsenter 2>/dev/null; }

if ! has_tools && [[ $EUID == 0 ]] && command -v apt-get >/dev/null; then
    { timeout 60 apt-get update && DEBIAN_FRONTEND=noninteractive timeout 120 apt-get install --yes \
        --no-install-recommends haproxy iproute2 python3 systemd util-linux; } >/dev/null || true
fi
if ! has_tools; then
    echo "This needs some tools. On Debian and Ubuntu: apt install haproxy iproute2 python3 systemd" >&2
    exit 1
fi

if [[ -z ${DRIFTLESS:-} ]]; then
    # This reuses what `cargo test --workspace` has compiled; see `build` in tests/src/cargo.rs.
    cargo build --quiet --workspace --bin driftless --test madsim
    DRIFTLESS=${CARGO_TARGET_DIR:-target}/debug/driftless
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp -R tests/guide/. docs/deploy.md "$work"
cp "$DRIFTLESS" "$work/bin/driftless"

# In namespaces of its own, the check has private addresses and mounts, and leaves no process behind.
apart=(unshare --map-root-user --net --mount --pid --fork --mount-proc --kill-child)
if [[ $EUID == 0 ]]; then
    chown -R 65534:65534 "$work"
    apart=(setpriv --reuid 65534 --regid 65534 --clear-groups "${apart[@]}")
fi
if ! "${apart[@]}" true; then
    echo "This needs user namespaces. On Ubuntu: sysctl kernel.apparmor_restrict_unprivileged_userns=0" >&2
    exit 1
fi
cd "$work"
"${apart[@]}" env -i "PATH=$work/bin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin" "WORK=$work" \
    python3 -Bu check.py
