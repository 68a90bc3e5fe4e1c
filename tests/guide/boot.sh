#!/bin/sh
# Boots a test machine: `boot.sh ROOT CGROUP`. It has the /usr of this machine, read-only, and no
# other files of it. Its first process is systemd, and ROOT.pid names the parent of that.
set -eu
root=$1

if [ $$ != 1 ]; then
    echo $$ >"$2/cgroup.procs"
    echo $$ >"$root.pid"
    exec unshare --cgroup --ipc --mount --pid --uts --fork --kill-child sh "$0" "$root"
fi

mount --bind -o rw,dev,exec "$root" "$root"
cd "$root"
mount --bind -o ro /usr usr
mount --bind own/local usr/local
# The units and generators of this machine would start its services, and change its kernel.
mount --bind own/units usr/lib/systemd/system
mount --bind own/generators usr/lib/systemd/system-generators
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755 tmpfs run
mkdir run/trace
mount --bind /run/trace run/trace

mount -t tmpfs -o mode=755 tmpfs dev
cp -a /dev/full /dev/null /dev/random /dev/tty /dev/urandom /dev/zero dev/
mkdir dev/pts
mount -t devpts -o newinstance,ptmxmode=666,mode=620,gid=5 devpts dev/pts
ln -s pts/ptmx dev/ptmx

pivot_root . mnt
umount --lazy /mnt
mount --make-rshared /
exec setpriv --bounding-set -sys_module,-sys_rawio,-sys_time \
    env -i container=test /usr/lib/systemd/systemd --unit=multi-user.target
