#!/usr/bin/env bash
# Follows docs/deploy.md as it is written, through the life of a cluster: see tests/README.md, and
# --help. It needs root, and installs missing tools. DRIFTLESS names a program to use instead of a
# debug build, and DRIFTLESS_BEFORE that of 0.7.0, which is otherwise built from git.
set -euo pipefail
cd "$(dirname "$0")/.."
# The test machines have only the Python in /usr.
export PATH=/usr/sbin:/usr/bin:/sbin:/bin:$PATH
umask 022
last_release=04bf558f
libraries=$PWD/target/tools/guide
packages=(e2fsprogs gcc haproxy iproute2 nftables openssh-client openssh-server openssl procps python3-venv sudo systemd)

fail() {
    echo "$*" >&2
    exit 1
}

has_tools() {
    hash cc haproxy ip mkfs.ext4 nft openssl pgrep ssh sshd sudo systemd-analyze 2>/dev/null &&
        python3 -c 'import ensurepip' 2>/dev/null
}

[[ $EUID == 0 ]] || fail "This needs root, because its machines run systemd, sshd and sudo."
hash node npm 2>/dev/null || fail "This needs Node.js 26 and npm."
if ! has_tools && hash apt-get 2>/dev/null; then
    { timeout 60 apt-get update && DEBIAN_FRONTEND=noninteractive timeout 180 apt-get install --yes \
        --no-install-recommends "${packages[@]}"; } >/dev/null || true
fi
has_tools || fail "This needs some tools. On Debian and Ubuntu: apt install ${packages[*]}"
if [[ ! -d $libraries/node_modules/ioredis ]]; then
    python3 -m venv "$libraries/python"
    timeout 120 "$libraries/python/bin/pip" install --quiet --disable-pip-version-check \
        celery==5.7.0 packaging redis==8.2.1
    timeout 120 npm install --silent --ignore-scripts --prefix "$libraries" ioredis@6.2.0
fi

if [[ -z ${DRIFTLESS:-} ]]; then
    # This reuses what `cargo test --workspace` has compiled; see `build` in tests/src/cargo.rs.
    cargo build --quiet --workspace --bin driftless --test madsim
    DRIFTLESS=${CARGO_TARGET_DIR:-target}/debug/driftless
fi
if [[ -z ${DRIFTLESS_BEFORE:-} && " $* " =~ \ (--all|upgrade)\  ]]; then
    source=target/releases/$(git rev-parse --verify "$last_release^{commit}")
    mkdir -p "$source"
    git archive "$last_release" | tar -x -C "$source"
    (cd "$source" && cargo build --quiet --locked --release -p driftless --target-dir target)
    DRIFTLESS_BEFORE=$source/target/release/driftless
fi

hierarchy=$(findmnt --noheadings --first-only --types cgroup2 --output TARGET) || fail "This needs cgroup v2."
work=$(mktemp -d /var/tmp/driftless-guide.XXXXXX)
cgroup=$hierarchy$(sed -n 's/^0:://p' /proc/self/cgroup)/${work##*/}
mkdir "$cgroup"

clean_up() {
    # All other processes end with the first one of their namespace.
    if [[ -n ${world:-} ]] && pkill --signal KILL --parent "$world"; then
        wait "$world" || true
    fi
    find "$cgroup" -depth -type d -delete
    rm -rf "$work"
}
trap clean_up EXIT

cp -R tests/guide docs/deploy.md "$work"
# `apply` sends the program to each machine, so it should be small.
strip -o "$work/driftless" "$DRIFTLESS"
[[ -z ${DRIFTLESS_BEFORE:-} ]] || cp "$DRIFTLESS_BEFORE" "$work/driftless-before"
# With the authorities of this machine, each connection of redis-py would begin by reading them all.
python=(env -i SSL_CERT_FILE=/dev/null "PATH=$PATH" "WORK=$work" "CGROUP=$cgroup" "LIBRARIES=$libraries"
    "$libraries/python/bin/python" -Bu)

# In namespaces of its own, the test has private addresses and mounts, and leaves no process behind.
# Their first process is a shell, which reaps orphans.
unshare --net --mount --pid --fork --mount-proc --kill-child \
    sh -c '"$@"; exit' sh "${python[@]}" "$work/guide/check.py" "$@" &
world=$!
enter=(nsenter --target "$world" --net --mount "--pid=/proc/$world/ns/pid_for_children")
printf '#!/usr/bin/env bash\nexec %s "$@"\n' "${enter[*]@Q} ${python[*]@Q} $work/guide/by_hand.py" >"$work/do"
chmod +x "$work/do"
wait "$world"
