#!/bin/sh
# The entry point of the image for users of Redis. It runs a server as the user `redis`, and any
# other command as it is.
set -eu

as_redis='setpriv --reuid=redis --regid=redis --clear-groups --no-new-privs'

warn() {
    echo "docker-entrypoint.sh: $*" >&2
}

# A volume may be read-only, or refuse root. The server then says whether it can work there.
give_data_to_redis() {
    find /data -xdev ! -user redis -exec chown --no-dereference redis {} + ||
        warn "cannot give all of /data to the user redis"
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

# Valkey's image adds these flags, which may set a password. They are words, and no file patterns.
set -f
# shellcheck disable=SC2086
set -- "$@" ${VALKEY_EXTRA_FLAGS-}

if [ "$(id -u)" != 0 ] || [ -n "${SKIP_DROP_PRIVS-}" ]; then
    exec "$@"
fi
if ! $as_redis true 2>/dev/null; then
    warn "runs as root, because the container lacks the capabilities SETUID and SETGID"
    exec "$@"
fi
[ -n "${SKIP_FIX_PERMS-}" ] || give_data_to_redis
exec $as_redis "$@"
