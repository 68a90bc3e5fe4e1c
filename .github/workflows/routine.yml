# Plays every workload under every routine event on real nodes. A failure keeps the nodes' logs.
name: Routine events

on:
  schedule:
    - cron: "47 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  table:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    env:
      RUSTUP_TOOLCHAIN: "1.100"
    steps:
      - uses: actions/checkout@v4
        with:
          # The rolling upgrade builds the last release from the history.
          fetch-depth: 0
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - name: Install the tools and the libraries
        run: |
          rustup toolchain install 1.100 --profile minimal
          sudo apt-get update
          sudo apt-get install --yes libfaketime redis-server ruby-sidekiq
          python3 -m venv target/clients/python
          target/clients/python/bin/pip install redis celery rq packaging
          npm install --prefix target/clients bullmq ioredis
      - name: Play the whole table
        run: cargo run --locked --release -p driftless-tests -- routine
      - name: Migrate from Redis under each event
        if: ${{ !cancelled() }}
        run: cargo run --locked --release -p driftless-tests -- routine --workloads follow,scan
      - name: Migrate from a nearly full Redis
        if: ${{ !cancelled() }}
        run: cargo run --locked --release -p driftless-tests -- full-source
      - name: Rotate each secret
        if: ${{ !cancelled() }}
        run: cargo run --locked --release -p driftless-tests -- rotation
      - name: Beside a second cluster
        if: ${{ !cancelled() }}
        run: cargo run --locked --release -p driftless-tests -- routine --events second-cluster
      - name: Cut off the leader of busy job queues
        if: ${{ !cancelled() }}
        run: cargo run --locked --release -p driftless-tests -- job-queues
      - name: Catch up under load, on slow disks and links
        if: ${{ !cancelled() }}
        # A runner has no room for three nodes of the default size.
        run: |
          cargo run --locked --release -p driftless-tests -- catch-up restart wipe --size-mb 800
          cargo run --locked --release -p driftless-tests -- catch-up far
      - name: Run the libraries for search through a failover
        if: ${{ !cancelled() }}
        run: tests/search_libraries.sh
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: logs
          path: |
            /tmp/driftless-test-*.logs
            /tmp/driftless-search-*/*.log
