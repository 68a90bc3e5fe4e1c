#!/bin/sh
# The entry point of the image for users of Redis. It runs a server as the user `redis`, and any
# other command as it is.
set -eu

as_redis='setpriv --reuid=redis --regid=redis --clear-groups --no-new-privs'
stack_conf=/redis-stack.conf

warn() {
    echo "docker-entrypoint.sh: $*" >&2
}

# give PATH [OPTION...]: gives the user `redis` what `find` finds there. A volume may be read-only,
# or refuse root. The server then says whether it can work there.
give() {
    find "$@" ! -user redis -exec chown --no-dereference redis {} + ||
        warn "cannot give $1 to the user redis"
}

# Another working directory may be a folder of the host, with files that are none of the server's.
give_working_directory() {
    [ "$PWD" != / ] || return 0
    $as_redis test -w . || give "$PWD" -maxdepth 0
    for path in "$PWD"/*.rdb "$PWD"/*.aof "$PWD"/appendonlydir "$PWD"/driftless; do
        [ ! -e "$path" ] || give "$path" -xdev
    done
}

# Changes only what the server could not read.
give_config() {
    [ -f "$1" ] || return 0
    file=$(realpath -- "$1")
    $as_redis test -x "${file%/*}/" || give "${file%/*}/" -maxdepth 0
    $as_redis test -r "$file" || give "$file"
}

case ${1-} in
'' | -* | *.conf) set -- redis-server "$@" ;;
esac

# Only the owner may read new files, unless the container has a mask of its own.
[ "$(umask)" != 0022 ] || umask 0077

case ${1##*/} in
redis-server | valkey-server) ;;
*) exec "$@" ;;
esac

# The image of Redis Stack reads this file, and overrides these directives of it.
if [ $# = 1 ] && [ -f $stack_conf ]; then
    set -- "$1" $stack_conf --dir /data --protected-mode no --daemonize no
fi

# The images of Redis Stack and Valkey add these flags, which may set a password. They are words,
# and no file patterns.
set -f
# shellcheck disable=SC2086
set -- "$@" ${REDIS_DATA_DIR:+--dir "$REDIS_DATA_DIR"} \
    ${REDISEARCH_ARGS:+--loadmodule redisearch.so $REDISEARCH_ARGS} \
    ${REDIS_ARGS-} ${VALKEY_EXTRA_FLAGS-}
set +f

if [ "$(id -u)" != 0 ] || [ -n "${SKIP_DROP_PRIVS-}" ]; then
    exec "$@"
fi
if ! $as_redis true 2>/dev/null; then
    warn "runs as root, because the container lacks the capabilities SETUID and SETGID"
    exec "$@"
fi
if [ -z "${SKIP_FIX_PERMS-}" ]; then
    [ ! -d /data ] || give /data -xdev
    give_working_directory
    [ -z "${REDIS_DATA_DIR-}" ] || (cd "$REDIS_DATA_DIR" && give_working_directory)
    give_config "${2-}"
fi
exec $as_redis "$@"
