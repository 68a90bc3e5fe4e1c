#!/bin/sh
# Builds the shipped binary with profile-guided optimization: an instrumented build runs the load
# of train.sh, and its counts guide a second build. See README.md.
#
#   node/packaging/dist/build.sh OUTPUT
set -eu

fail() {
    echo "build.sh: $*" >&2
    exit 1
}

# Chooses the llvm-profdata of the variable LLVM_PROFDATA, of rustup, or of the PATH.
find_profdata() {
    of_rustup=$(rustc --print target-libdir)/../bin/llvm-profdata
    command -v "${LLVM_PROFDATA:-$of_rustup}" || command -v "${LLVM_PROFDATA:-llvm-profdata}"
}

# Takes an empty program through all steps, so that a missing tool shows before the long builds.
check_tools() {
    echo 'fn main() {}' | rustc - --target "$target" -Cprofile-generate -o "$scratch/empty" ||
        fail "rustc cannot build an instrumented program for $target"
    LLVM_PROFILE_FILE=$scratch/empty.profraw "$scratch/empty" ||
        fail "programs for $target do not run here, so they cannot be trained"
    "$profdata" merge --output "$scratch/empty.profdata" "$scratch/empty.profraw" ||
        fail "$profdata does not fit the LLVM of rustc: rustup component add llvm-tools"
}

# Builds the program with one more flag for the crates of this workspace. RUSTFLAGS would compile
# all dependencies twice. Cargo does not see the flag, so the earlier build has to go.
build() {
    cargo clean --quiet --locked --profile dist --target "$target" --workspace
    PGO_FLAG=$1 RUSTC_WORKSPACE_WRAPPER=$scratch/rustc \
        cargo build --locked --profile dist --target "$target" -p driftless --bin driftless
}

[ $# = 1 ] || fail "usage: build.sh OUTPUT"
[ -d "$(dirname "$1")" ] || fail "the directory of $1 does not exist"
output=$(cd "$(dirname "$1")" && pwd)/$(basename "$1")
cd "$(dirname "$0")/../../.."

export CARGO_TARGET_DIR="$PWD/target/pgo"
target=${CARGO_BUILD_TARGET:-$(rustc --print host-tuple)}
program=$CARGO_TARGET_DIR/$target/dist/driftless
scratch=$CARGO_TARGET_DIR/scratch
rm -rf "$scratch"
mkdir -p "$scratch"

profdata=$(find_profdata) || fail "llvm-profdata is missing: rustup component add llvm-tools"
check_tools
cat >"$scratch/rustc" <<'END'
#!/bin/sh
exec "$@" "$PGO_FLAG"
END
chmod +x "$scratch/rustc"

build -Cprofile-generate
# With %m, each process adds its counts to one file when it exits.
LLVM_PROFILE_FILE=$scratch/counts/%m.profraw node/packaging/dist/train.sh "$program"
# A sparse profile omits the functions that never ran. LLVM then optimizes them as usual, and not
# for size.
"$profdata" merge --sparse --output "$scratch/driftless.profdata" "$scratch/counts"
build "-Cprofile-use=$scratch/driftless.profdata"
cp "$program" "$output"
