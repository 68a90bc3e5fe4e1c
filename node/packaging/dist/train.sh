#!/bin/sh
# Runs the commands of mix.txt on several kinds of clusters, for the profile of build.sh. It needs
# only the tools of BusyBox. The nodes use six loopback ports from TRAINING_PORT on.
#
#   node/packaging/dist/train.sh PROGRAM
set -eu

fail() {
    echo "train.sh: $*" >&2
    exit 1
}

[ $# = 1 ] || fail "usage: train.sh PROGRAM"
[ -x "$1" ] || fail "$1 is not a program"
program=$(cd "$(dirname "$1")" && pwd)/$(basename "$1")
mix=$(dirname "$0")/mix.txt
first_port=${TRAINING_PORT:-19400}
scratch=$(mktemp -d)
nodes=
seed=0

clean_up() {
    # The clients end with their connections.
    for process in $nodes; do kill -KILL "$process" 2>/dev/null || true; done
    wait
    rm -rf "$scratch"
}
trap clean_up EXIT
trap 'exit 1' HUP INT TERM

# Replaces this subshell with the program. The caller's variables would be settings to it.
exec_program() {
    exec env -i LLVM_PROFILE_FILE="${LLVM_PROFILE_FILE:-$scratch/%m.profraw}" "$program" "$@"
}

# cli NODE ARGUMENT...: nodes count from 0. The counts of clients are dropped, because their loops
# over bytes would make the code of a node look cold.
cli() (
    unset LLVM_PROFILE_FILE
    port=$((first_port + $1))
    shift
    exec_program cli --port "$port" "$@"
)

# start SIZE FLAG...: starts a cluster, and waits until its nodes serve.
start() {
    size=$1
    shift
    echo "train.sh: starting $size node(s) with $*"
    peers=$(seq $((first_port + 3)) $((first_port + 2 + size)) | sed 's/^/127.0.0.1:/' | xargs)
    for node in $(seq 0 $((size - 1))); do
        exec_program serve --node-num $((node + 1)) --total-nodes "$size" --peers "$peers" \
            --port $((first_port + node)) --gossip-port $((first_port + 3 + node)) \
            --cluster-port 0 --lines-port 0 --http-port 0 --grpc-port 0 --patience-ms 60s \
            --data-dir "$scratch/data/$node" "$@" 2>"$scratch/log" >&2 &
        nodes="$nodes $!"
    done
    node=0
    for process in $nodes; do
        await "$node" "$process"
        node=$((node + 1))
    done
}

# await NODE PROCESS: the process id makes sure that no other server on that port gets the load.
await() {
    until cli "$1" INFO server 2>/dev/null | tr -d '\r' | grep -qx "process_id:$2"; do
        kill -0 "$2" 2>/dev/null || fail "a node did not start: $(tail -n 1 "$scratch/log")"
        sleep 0.2
    done
}

# An instrumented process writes its counts when it exits, so each node must stop in good order.
stop() {
    for process in $nodes; do kill -TERM "$process"; done
    for process in $nodes; do wait "$process" || fail "a node stopped with status $?"; done
    nodes=
}

# commands SEED COUNT: prints random lines of the mix. It avoids gsub, which mawk makes slower with
# each new replacement.
commands() {
    awk -v seed="$1" -v count="$2" '
        function skewed(limit, r) { r = rand(); return int(limit * r * r * r) }
        $1 == "loaded" { fill["<" $2 ">"] = $3 }
        $1 ~ /^[0-9]+$/ { for (i = 0; i < $1; i++) lines[total++] = substr($0, length($1) + 2) }
        END {
            srand(seed)
            fill[" ; "] = "\n"
            fill["<own>"] = seed
            for (text = "the_quick_brown_fox"; length(text) < 100000;) text = text text
            while (count--) {
                fill["<k>"] = skewed(50000)
                fill["<c>"] = skewed(100)
                fill["<n>"] = skewed(50000)
                fill["<v>"] = substr(text, 1 + count % 19, 1 + skewed(500))
                fill["<big>"] = substr(text, 1, 1000 + skewed(99000))
                rest = lines[int(total * rand())]
                while (match(rest, /<[a-z]+>| ; /)) {
                    printf "%s%s", substr(rest, 1, RSTART - 1), fill[substr(rest, RSTART, RLENGTH)]
                    rest = substr(rest, RSTART + RLENGTH)
                }
                print rest
            }
        }' "$scratch/scripts" "$mix"
}

# clients COUNT MODE NODE...: starts a client at each node, which sends that many lines of the mix.
# With --pipe it sends pipelines, and with --no-raw it waits for each reply.
clients() {
    count=$1 mode=$2 running=
    shift 2
    for node in "$@"; do
        seed=$((seed + 1))
        commands "$seed" "$count" | cli $((node % size)) "$mode" >"$scratch/replies.$seed" 2>&1 &
        running="$running $!"
    done
    for process in $running; do
        wait "$process" && continue
        fail "a client failed: $(cat "$scratch"/replies.* | grep -m 1 -E '^(.error|Error|Could|line)')"
    done
    rm "$scratch"/replies.*
}

# train SIZE FLAG...: loads a new cluster in all ways, restarts it, and saves a backup.
train() {
    start "$@"
    sed -n 's/^once //p' "$mix" | cli 0 >/dev/null
    sed -n 's/^script //p' "$mix" | while read -r name text; do
        echo "loaded $name $(cli 0 SCRIPT LOAD "$text")"
    done >"$scratch/scripts"
    clients 3000 --no-raw 0 0 0 0 0 0 0 0 0 0 1 2
    # The log passes its limit here, so the nodes take snapshots.
    clients 50000 --pipe 0 0 1
    clients 2000 --no-raw 0
    stop

    start "$@"
    cli 0 --save "$scratch/backup" >/dev/null
    stop
    rm -r "$scratch/data" "$scratch/backup"
}

# Eviction gets only the commands of a cache. Others would fail without their keys.
train_eviction() {
    grep -E '^[0-9]+ [A-Z]+ (cache|page):' "$mix" >"$scratch/cache"
    mix=$scratch/cache
    start 1 --maxmemory 4mb --maxmemory-policy allkeys-lru
    clients 5000 --no-raw 0 0 0 0 0 0 0 0
    stop
}

train 1 --fsync never
train 1 --fsync always
train 3 --fsync always
train 3 --fsync interval --partitions 16 --engines 2
train_eviction
