#!/bin/sh
# Installs and starts the node of this folder, which `driftless init` has written. On a machine that
# has the node, it installs the certificates, keeps the settings, and restarts nothing.
# `driftless apply` does all this and more; this script is for those who copy folders themselves.
#
#   sudo sh install.sh [--nat] [PROGRAM]
#
#   PROGRAM  the file to install as /usr/local/bin/driftless
#   --nat    the address of the node is none of this machine, but leads to it
set -eu
umask 077
folder=$(dirname -- "$0")
etc=/etc/driftless
installed=/usr/local/bin/driftless
# Under sudo, the path may lack these.
PATH=$PATH:/usr/sbin:/sbin

fail() {
    printf 'install.sh: %s\n' "$*" >&2
    exit 1
}

# The value of a variable in the settings of this folder, or in another file.
setting() {
    sed -n "s/^$1=//p" "${2:-$settings}" | tail -n 1
}

# The number in the data directory, if this machine has one.
number_of_data() {
    own=$([ ! -e "$etc/driftless.env" ] || setting DATA_DIR "$etc/driftless.env")
    cat "${own:-/var/lib/driftless}/node.toml" /var/lib/private/driftless/node.toml 2>/dev/null |
        sed -n 's/^node = //p' | head -n 1
}

# Whether this machine waits, without data, for a founding that the folder now describes otherwise.
has_other_founding() {
    [ -z "$(number_of_data)" ] && [ -e "$etc/origin" ] || return 1
    [ "$(cut -d ' ' -f 3- "$etc/origin")" = "$(cut -d ' ' -f 3- "$folder/origin")" ] || return 1
    for name in NODE_NUM TOTAL_NODES DRIFTLESS_ZONES; do
        [ "$(setting $name)" = "$(setting $name "$etc/driftless.env")" ] || return 0
    done
    return 1
}

# The addresses of a host, also in a family that the machine has only on its loopback.
addresses() {
    { getent ahosts "$1" || getent hosts "$1" || true; } | cut -d ' ' -f 1 | sort -u
}

without_loopback() {
    grep -v -e '^127\.' -e '^::1$' || true
}

# Replaces a file in one step, because a running node may read it at any time.
put() {
    install -m "$1" -- "$2" "$3.new"
    mv -f "$3.new" "$3"
}

# Refuses the folder of another machine.
check_machine() {
    command -v ip >/dev/null || fail "this needs the program ip, of iproute2"
    given=$(setting DRIFTLESS_ADVERTISE)
    host=${given:-$(setting DRIFTLESS_ADVERTISE_NAME)}
    all=${given:-$(addresses "$host")}
    [ -n "$all" ] || fail "this machine cannot resolve $host: mend that, or give init $host=ADDRESS"
    # Debian maps the name of a machine to 127.0.1.1. The node then finds its address by itself.
    public=$(printf '%s\n' "$all" | without_loopback)
    for address in ${public:-$all}; do
        if ip -o route get "$address" 2>/dev/null | grep -q '^local '; then
            return
        fi
    done
    [ -n "$nat" ] || fail "this folder is for $host, which is not this machine." \
        "If NAT leads from that address to this machine, add --nat"
}

install_program() {
    install -m 755 -- "$program" "$installed.new"
    if ! "$installed.new" --version >/dev/null; then
        rm -f "$installed.new"
        fail "$program does not run here: copy a build for Linux on $(uname -m)"
    fi
    cmp -s "$installed.new" "$installed" || needs_restart=program
    mv -f "$installed.new" "$installed"
}

# The settings come last, because they mark the installation as complete.
install_service() {
    put 644 "$folder/driftless.service" /etc/systemd/system/driftless.service
    put 644 "$folder/origin" "$etc/origin"
    put 600 "$settings" "$etc/driftless.env"
}

start() {
    systemctl daemon-reload
    systemctl enable --now driftless
    # Systemd reports success before the node has read its settings and opened its ports.
    sleep 2
    if ! systemctl is-active --quiet driftless; then
        journalctl --unit driftless --lines 5 --no-pager --output cat >&2 || true
        fail "the node has ended. Its settings are in $etc/driftless.env"
    fi
}

nat='' program='' needs_restart='' is_new=''
for word in "$@"; do
    case $word in
    --nat) nat=yes ;;
    -*) fail "usage: sudo sh install.sh [--nat] [PROGRAM]" ;;
    *) program=$word ;;
    esac
done

[ "$(id -u)" = 0 ] || fail "this needs root: run it with sudo"
command -v systemctl >/dev/null || fail "this needs systemd"
settings=$folder/driftless.env
for file in "$folder/origin" "$settings" "$folder/driftless.service" \
    "$folder/node.key" "$folder/node.pem" "$folder/ca.pem" ${program:+"$program"}; do
    [ -s "$file" ] || fail "$file is missing or empty: copy it again"
done
[ -n "$program" ] || [ -x "$installed" ] || fail "$installed is missing: name a file to install there"

origin=$(cat "$folder/origin")
number=$(number_of_data)
if [ ! -e "$etc/driftless.env" ]; then
    is_new=yes
    check_machine
    [ "${number:-$(setting NODE_NUM)}" = "$(setting NODE_NUM)" ] ||
        fail "this folder is for $origin, but this machine has the data of node $number"
elif has_other_founding; then
    is_new=yes
    cp -p "$etc/driftless.env" "$etc/driftless.env.before-founding"
    echo "replaces the settings, and keeps them as $etc/driftless.env.before-founding"
    systemctl stop driftless
elif ! cmp -s "$folder/origin" "$etc/origin"; then
    present=$(cat "$etc/origin" 2>/dev/null || echo "another node")
    fail "this folder is for $origin, but this machine has $present. To give that node up," \
        "stop it, and move $etc and /var/lib/private/driftless away"
elif ! cmp -s "$settings" "$etc/driftless.env"; then
    echo "keeps the settings in $etc/driftless.env"
fi

[ -z "$program" ] || install_program
# The service has no rights of root, and must reach the certificates.
install -d -m 755 "$etc"
cmp -s "$folder/node.key" "$etc/node.key" || needs_restart=key
put 600 "$folder/node.key" "$etc/node.key"
put 644 "$folder/ca.pem" "$etc/ca.pem"
put 644 "$folder/node.pem" "$etc/node.pem"
[ -z "$is_new" ] || install_service

if ! systemctl is-active --quiet driftless; then
    start
    echo "$origin runs"
elif [ -n "$needs_restart" ]; then
    echo "$origin needs a restart for its new $needs_restart. Restart one node at a time"
else
    echo "$origin keeps running, and loads the certificates by itself"
fi
