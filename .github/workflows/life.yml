# Follows the guide through the whole life of a cluster. A failure prints the command that repeats it.
# A second job runs the manual's examples, with those that take too long to compile for each change.
name: Life of a cluster

on:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  life:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    env:
      RUSTUP_TOOLCHAIN: "1.100"
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade builds the last release from the history.
          fetch-depth: 0
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - name: Install Rust
        run: rustup toolchain install 1.100 --profile minimal
      - name: Run all steps
        run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" tests/guide.sh --all
      - name: Run them again, and kill each apply once
        if: ${{ !cancelled() }}
        run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" tests/guide.sh --all --kill "$GITHUB_RUN_NUMBER"
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: logs
          path: /tmp/driftless-test-*.logs

  examples:
    runs-on: ubuntu-latest
    timeout-minutes: 45
    env:
      RUSTUP_TOOLCHAIN: "1.100"
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version: stable
          cache: false
      - name: Install Rust
        run: rustup toolchain install 1.100 --profile minimal
      - name: Run the manual's examples in all languages
        run: cargo run --locked -p driftless-tests -- examples --all
