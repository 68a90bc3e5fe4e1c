# Plays seeds that no earlier run has played. A shard that fails keeps its scenario and its picture.
name: Search

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  swarm:
    runs-on: ubuntu-latest
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4]
    env:
      SEEDS: 100000
      SIM: target/release/driftless-sim
    steps:
      - uses: actions/checkout@v4
      - name: Build the simulator
        run: |
          rustup toolchain install 1.95 --profile minimal
          cargo +1.95 build --locked --release -p driftless-sim
      - name: Play fresh seeds
        id: play
        run: |
          first=$((1000000000 + GITHUB_RUN_NUMBER * SEEDS))
          mkdir found
          "$SIM" swarm --seeds "$first..$((first + SEEDS))" --json \
            --shard ${{ matrix.shard }}/${{ strategy.job-total }} >found/summary.json
      - name: Shrink and draw the failure
        if: failure() && steps.play.outcome == 'failure'
        run: |
          jq -r .failure found/summary.json
          seed=$(jq -e .violation.seed found/summary.json)
          "$SIM" shrink --seed "$seed" --out "found/$seed.scn"
          "$SIM" replay "found/$seed.scn" --html "found/$seed.html" >"found/$seed.txt"
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: shard-${{ matrix.shard }}
          path: found
