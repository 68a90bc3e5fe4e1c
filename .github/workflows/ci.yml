name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

env:
  CARGO_INCREMENTAL: "0"
  INSTA_UPDATE: "no"
  RUSTUP_TOOLCHAIN: "1.100"

jobs:
  checks:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - name: Install Rust
        run: rustup toolchain install 1.100 --profile minimal --component rustfmt
      # The power cuts and the test of the guide mount volumes, which needs root.
      - name: Run all checks that have no job of their own
        run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" .ci/run clippy madsim
        env:
          DRIFTLESS_TEST_VOLUME: full

  clippy-and-rustdoc:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - name: Install Rust
        run: rustup toolchain install 1.100 --profile minimal --component clippy
      - name: Lint the code
        run: cargo clippy --locked --workspace --all-targets -- -D warnings
      - name: Build the reference
        if: ${{ !cancelled() }}
        run: cargo doc --locked --workspace --no-deps
        env:
          RUSTDOCFLAGS: -D warnings

  madsim:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - name: Install Rust
        run: rustup toolchain install 1.100 --profile minimal
      - name: Test the node in a simulated network
        run: cargo madsim --locked

  planted-bugs:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v4
      - name: Install Rust
        run: rustup toolchain install 1.100 --profile minimal
      - name: Show each planted bug by its witnesses
        run: sim/mutants.py check

  instructions:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
      - name: Install Rust
        run: rustup toolchain install 1.100 --profile minimal
      - name: Install Valgrind
        run: sudo apt-get update && sudo apt-get install --yes valgrind
      - name: Compare the instructions of the main loads with their baseline
        run: cargo run --release --locked -p driftless-tests -- instructions

  macos:
    runs-on: macos-15
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - name: Install Rust
        run: rustup toolchain install 1.100 --profile minimal --component clippy
      - name: Run the tests
        run: cargo test --locked --workspace --no-fail-fast
      - name: Lint the code for macOS
        if: ${{ !cancelled() }}
        run: cargo clippy --locked --workspace --all-targets -- -D warnings

  binaries:
    uses: ./.github/workflows/binaries.yml
