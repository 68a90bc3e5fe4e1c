# shellcheck shell=sh
# The functions that `driftless apply` calls on a machine, in a shell of root. They decide nothing.
# Files arrive by the standard input, so no secret is in a command line or a home folder.
umask 077
export LC_ALL=C PATH="$PATH:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
cd / || exit
etc=/etc/driftless
program=/usr/local/bin/driftless
# Holds the files of this run until they are installed.
stage=/run/driftless-apply
# Exists from the installation of files that need a restart until that restart.
outdated=/run/driftless-outdated

fail() {
    echo "$*"
    exit 1
}

# Prints a name, and the output of a command as one word.
report() {
    printf '%s ' "$1"
    shift
    { "$@" 2>/dev/null || true; } | base64 | tr -d '\n'
    echo
}

place_of() {
    case $1 in
    driftless.service) echo /etc/systemd/system/driftless.service ;;
    *) echo "$etc/$1" ;;
    esac
}

# A small machine needs seconds for the digest of a program, so it remembers them until it boots.
digest() {
    known=/run/driftless-digests/$(stat -L -c '%d %i %s %z' "$1" | tr ' ' -)
    mkdir -p "$(dirname "$known")"
    [ -s "$known" ] || sha256sum "$1" >"$known"
    cat "$known"
}

process_id() {
    systemctl show --property MainPID --value driftless
}

check_system() {
    for tool in systemctl flock findmnt base64 sha256sum timeout; do
        command -v $tool >/dev/null || fail "it lacks the program $tool"
    done
    [ -d /run/systemd/system ] || fail "it does not run systemd"
    version=$(systemctl --version | sed -n '1s/^systemd \([0-9]*\).*/\1/p')
    [ "${version:-0}" -ge 247 ] || fail "it has systemd $version, but the unit needs 247 or newer"
}

# The shell holds the lock as file 9, so it ends with the connection. An interrupted run may still be
# in its last command.
lock() {
    flock -w 15 9 || fail "another \`driftless apply\` is running there, or two hosts are one machine"
    clean_up
    mkdir "$stage"
}

clean_up() {
    stop_listening
    rm -rf "$stage" "$program.new"
}

survey() {
    for name in "$@"; do
        [ ! -e "$(place_of "$name")" ] || report "$name" cat "$(place_of "$name")"
    done
    if [ -x "$program" ]; then
        report program digest "$program"
        report version "$program" --version
    fi
    id=$(process_id)
    [ "${id:-0}" != 0 ] && [ -e "/proc/$id/exe" ] || return 0
    report variables cat "/proc/$id/environ"
    report running digest "/proc/$id/exe"
    [ ! -e "$outdated" ] || report outdated true
    if health --caught-up >/dev/null; then
        report caught-up true
    elif health >/dev/null; then
        report ready true
    fi
}

health() {
    "$program" health "$@" 2>&1
}

# Systemd keeps the directory of the service in /var/lib/private, and makes a link at each start.
real_directory() {
    if [ "$1" = /var/lib/driftless ] && { [ -L "$1" ] || [ -z "$(ls -A "$1" 2>/dev/null)" ]; }; then
        echo /var/lib/private/driftless
    else
        echo "$1"
    fi
}

survey_data() {
    directory=$(real_directory "$1")
    report names ls -A "$directory"
    report identity cat "$directory/node.toml"
    report volume check_volume "$directory"
}

# Prints what is wrong with the volume of a directory.
check_volume() {
    for name in driftless driftless-backups; do
        if [ ! -L /var/lib/$name ] && findmnt --mountpoint /var/lib/$name >/dev/null; then
            echo "systemd cannot use a volume at /var/lib/$name: mount it at /var/lib/private/$name"
            return
        fi
    done
    for target in $(findmnt --fstab --noheadings --raw --output TARGET); do
        case $1/ in
        "$target"/*)
            if ! findmnt --mountpoint "$target" >/dev/null; then
                echo "/etc/fstab lists a volume at $target, which is not mounted"
                return
            fi
            ;;
        esac
    done
    present=$1
    until [ -e "$present" ]; do present=$(dirname "$present"); done
    free=$(df -Pk "$present" | sed -n '2s/^[^ ]* *[0-9]* *[0-9]* *\([0-9]*\) .*/\1/p')
    if [ ! -w "$present" ]; then
        echo "the volume of $1 is read-only"
    elif [ ! -e "$1/node.toml" ] && [ "${free:-262144}" -lt 262144 ]; then
        echo "the volume of $1 has less than 256 MB free"
    fi
}

# Takes a file of this many bytes from the standard input of the shell, which is file 8.
receive() {
    : >"$1"
    echo "$3"
    # All bytes must be read, or the shell would take the rest for commands.
    head -c "$2" <&8 | { cat >"$1" || cat >/dev/null; }
    [ "$(wc -c <"$1")" -eq "$2" ] || fail "cannot write $1"
}

receive_file() {
    receive "$stage/$1" "$2" "$3"
}

receive_program() {
    (umask 022 && mkdir -p "$(dirname "$program")")
    receive "$program.new" "$1" "$2"
    chmod 755 "$program.new"
    "$program.new" --version 2>/dev/null || echo "does not run on $(uname -sm)"
}

# The program that the machine has after this run.
next_program() {
    if [ -e "$program.new" ]; then echo "$program.new"; else echo "$program"; fi
}

drop_program() {
    rm -f "$program.new"
}

# Lets the next program check the received settings against the data directory.
check_settings() {
    # The inner shell expands its own variables.
    # shellcheck disable=SC2016
    env -i sh -ac '. "$1/driftless.env"; exec "$2" serve --check --data-dir "$3" --tls-key "$1/node.key" \
        --tls-cert "$1/node.pem" --tls-ca "$1/ca.pem" >/dev/null' sh "$stage" "$(next_program)" "$(real_directory "$1")"
}

listen() {
    timeout 120 "$(next_program)" check-ports --listen "$@" >"$stage/listening" 2>&1 8<&- 9>&- &
    echo $! >"$stage/listener"
    until [ -s "$stage/listening" ] || ! kill -0 $! 2>/dev/null; do sleep 0.05; done
    grep -qx listening "$stage/listening" || fail "$(cat "$stage/listening")"
}

stop_listening() {
    [ ! -s "$stage/listener" ] || kill "$(cat "$stage/listener")" 2>/dev/null || true
    rm -f "$stage/listener" "$stage/listening"
}

reach() {
    "$(next_program)" check-ports "$@"
}

# Installs received files. Each is replaced in one step, because a running node may read it.
install_files() {
    then=$1 revision=$2
    shift 2
    [ "$then" != restart ] || : >"$outdated"
    # The service has no rights of root, and must reach the certificates.
    install -d -m 755 "$etc"
    for name in "$@"; do
        if [ "$name" = program ]; then
            sync "$program.new"
            mv -f "$program.new" "$program"
        else
            install_file "$name" "$revision"
        fi
    done
    if [ "$then" = reload ]; then
        case " $* " in
        *".pem "*) signal_node HUP ;;
        esac
    fi
}

install_file() {
    place=$(place_of "$1")
    case $1 in
    driftless.env | node.key | applied.toml) mode=600 ;;
    *) mode=644 ;;
    esac
    if [ -e "$place" ] && [ "$1" != applied.toml ]; then
        mkdir -p "$etc/replaced/$2"
        cp -pn "$place" "$etc/replaced/$2/" 2>/dev/null || [ -e "$etc/replaced/$2/$1" ]
    fi
    install -m $mode "$stage/$1" "$place.new"
    sync "$place.new"
    mv -f "$place.new" "$place"
}

signal_node() {
    id=$(process_id)
    [ "${id:-0}" = 0 ] || kill -s "$1" "$id"
}

start() {
    # Systemd demands this mode, which `mkdir -p` for a volume does not give.
    [ ! -d /var/lib/private ] || chmod 700 /var/lib/private
    systemctl daemon-reload
    systemctl enable --quiet driftless
    systemctl restart driftless || fail "$(last_words)"
    rm -f "$outdated"
}

# Whether the machine starts a node of the cluster with this id. It may have gone to another one.
is_enabled() {
    grep -qsF " ($1) " "$etc/origin" || exit 1
    systemctl is-enabled --quiet driftless || [ "$(process_id)" != 0 ]
}

disable() {
    if (is_enabled "$1"); then systemctl disable --now driftless; fi
}

last_words() {
    journalctl --unit driftless --lines 10 --no-pager --output cat
}
