#!/usr/bin/env bash
# Prints the line coverage of the core under the swarm, for each of its parts. The arguments go to
# `swarm`. target/coverage/lines.txt then has the count of each line.
#
# It needs llvm-profdata and llvm-cov of the compiler's LLVM: `rustup component add llvm-tools`.
set -euo pipefail
cd "$(dirname "$0")/.."

out=$PWD/target/coverage
PATH=$(rustc --print target-libdir)/../bin:$PATH
if ! command -v llvm-cov >/dev/null; then
    echo "This needs llvm-cov: rustup component add llvm-tools" >&2
    exit 2
fi

# Build scripts are instrumented too, and must not write their counts into the source tree.
LLVM_PROFILE_FILE=/dev/null RUSTFLAGS=-Cinstrument-coverage CARGO_INCREMENTAL=0 \
    cargo build --quiet -p driftless-sim --target-dir "$out" --config profile.dev.debug=false
simulator=$out/debug/driftless-sim
# Threads would share the counters, and lose counts.
LLVM_PROFILE_FILE=$out/swarm.profraw "$simulator" swarm --jobs 1 --json "$@" >/dev/null
llvm-profdata merge --sparse "$out/swarm.profraw" --output "$out/swarm.profdata"

counts=("$simulator" --instr-profile "$out/swarm.profdata" core/src)
llvm-cov show "${counts[@]}" --show-instantiations=false >"$out/lines.txt"
llvm-cov export "${counts[@]}" --format lcov | awk -F '[:,]' '
    $1 == "SF" { sub(/.*core\/src\//, ""); sub(/[\/.].*/, ""); part = $0 }
    $1 == "DA" { all[part]++; all["all"]++; if ($3 > 0) { run[part]++; run["all"]++ } }
    END { for (it in all) printf "%-12s %6d of %6d lines, %5.1f %%\n", it, run[it], all[it], 100 * run[it] / all[it] }
' | sort
