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
# The files and the program with which the node has last served the operator.
good=$etc/last-good
good_program=/usr/local/bin/.driftless-last-good
# Exists only during the start that accepts a loss.
accepting=/run/systemd/system/driftless.service.d/accept-loss.conf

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
    stop_accepting
}

survey() {
    for name in "$@"; do
        [ ! -e "$(place_of "$name")" ] || report "$name" cat "$(place_of "$name")"
    done
    if [ -x "$program" ]; then
        report program digest "$program"
        report version "$program" --version
    fi
    report room check_room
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

check_room() {
    place=$etc
    [ -d $place ] || place=/etc
    head -c 131072 /dev/zero >$place/.driftless-room || echo "the volume of $place is full or read-only"
    rm -f $place/.driftless-room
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
    replace $mode "$stage/$1" "$place"
    # The copies are for edits by hand. Their secrets may be revoked by now.
    [ ! -d $etc/replaced ] || find $etc/replaced -name driftless.env -exec \
        sed -i -E '/^[A-Z_]*(PASSWORD|SECRET|TOKEN)[A-Z_]*=/d' {} +
}

replace() {
    install -m "$1" "$2" "$3.new"
    sync "$3.new"
    mv -f "$3.new" "$3"
}

# The node serves with these files, unless it has yet to start with them.
keep_good() {
    [ ! -e $outdated ] || return 0
    mkdir -p $good
    for name in "$@"; do
        [ ! -e "$(place_of "$name")" ] || cp -p "$(place_of "$name")" $good/
    done
    [ "$(stat -c %i $program)" = "$(stat -c %i $good_program 2>/dev/null)" ] || ln -f $program $good_program
}

take_back() {
    [ -e $good/driftless.env ] && [ -e $good_program ] || fail "it has no earlier settings"
    [ "$1" != restart ] || : >$outdated
    for file in "$good"/*; do
        replace "$(stat -c %a "$file")" "$file" "$(place_of "${file##*/}")"
    done
    ln -f $good_program $program.back
    mv -f $program.back $program 2>/dev/null || rm $program.back
    if [ "$1" = restart ]; then start; else signal_node HUP; fi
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

# Only this process gets the variable, and the machine remembers that it owes it a restart.
start_accepting_loss() {
    (umask 022 && mkdir -p "$(dirname $accepting)" &&
        printf '[Service]\nEnvironment=DRIFTLESS_ACCEPT_LOSS=true\n' >$accepting)
    start
    : >$outdated
    stop_accepting
}

stop_accepting() {
    [ -e $accepting ] || return 0
    : >$outdated
    rm $accepting
    systemctl daemon-reload
}

stop() {
    systemctl disable --quiet --now driftless
}

found() {
    "$program" found
}

# Stops the `driftless redis-server` that has this folder, for good, and gives the node a copy.
adopt() {
    id=$(find /proc/[0-9]*/fd -lname "$(realpath "$1")/lock" 2>/dev/null | cut -d / -f 3 | head -n 1)
    if [ -n "$id" ]; then
        unit=$(sed -n 's|^0::.*/\([^/]*\.service\)$|\1|p' "/proc/$id/cgroup")
        if [ -n "$unit" ] && [ "$(systemctl show --property MainPID --value "$unit")" = "$id" ]; then
            systemctl disable --quiet --now "$unit"
        else
            kill "$id"
        fi
    fi
    flock -w 600 "$1/lock" true || fail "the server of $1 does not stop"
    directory=$(real_directory "$2")
    install -d -m 700 "$directory"
    rm -rf "$directory/.adopting"
    cp -R "$1" "$directory/.adopting" || { rm -rf "$directory/.adopting" && exit 1; }
    # Systemd gives the files to the service only if their directory has another owner.
    chown root: "$directory"
    sync -f "$directory"
    mv "$directory/.adopting"/* "$directory"
    rm -r "$directory/.adopting"
}

# Whether the machine has the secrets of the cluster with this id. It may have gone to another one.
has_secrets() {
    grep -qsF " ($1) " "$etc/origin" && [ -e $etc/driftless.env ]
}

# The settings go last, because they show that there is work left.
retire() {
    (has_secrets "$1") || return 0
    stop
    rm -rf $etc/node.key $etc/applied.toml $etc/replaced $good $good_program $etc/driftless.env.*
    rm $etc/driftless.env
}

last_words() {
    journalctl --unit driftless --lines 10 --no-pager --output cat
}
