# Plays seeds that no earlier run has played. A shard keeps a scenario and a picture of each cause.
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
          rustup toolchain install 1.100 --profile minimal
          cargo +1.100 build --locked --release -p driftless-sim
      - name: No fresh seed breaks safety
        id: play
        run: |
          first=$((1000000000 + GITHUB_RUN_NUMBER * SEEDS))
          mkdir found
          "$SIM" swarm --seeds "$first..$((first + SEEDS))" --json --keep-going \
            --shard ${{ matrix.shard }}/${{ strategy.job-total }} >found/summary.json || test $? = 3
      - name: Bounds stay within their budget, and the seeds reach each state
        run: jq -e '.failure == null' found/summary.json
      - name: List the causes, and shrink and draw the 20 most frequent
        if: ${{ !cancelled() && steps.play.outcome != 'skipped' }}
        run: |
          jq -r '.failure // "passed", (.causes[] | "", "\(.count) x \(.kind): \(.what)", "seeds: \(.seeds[:20])", .reproduce)' \
            found/summary.json | tee found/causes.txt
          for seed in $(jq '.causes[:20][].seeds[0]' found/summary.json); do
            "$SIM" shrink --seed "$seed" --out "found/$seed.scn" || continue
            # The scenario fails, as its seed did.
            "$SIM" replay "found/$seed.scn" --html "found/$seed.html" >"found/$seed.txt" || true
          done
      - name: Play fresh stories of unfair disks
        if: ${{ !cancelled() }}
        run: |
          first=$((1000000000 + GITHUB_RUN_NUMBER * SEEDS + (${{ matrix.shard }} - 1) * SEEDS / 4))
          "$SIM" unfair-disks --seeds "$first..$((first + SEEDS / 4))"
      - name: Each scenario holds with a fresh seed
        if: ${{ !cancelled() && matrix.shard == 1 }}
        run: |
          seed=$((1000000000 + GITHUB_RUN_NUMBER))
          failed=0
          for file in $(git ls-files 'scenarios/*.scn'); do
            output=$("$SIM" replay "$file" --seed "$seed" --story 2>&1) && continue
            failure=$(grep -m1 -E '^(FAILED|driftless-sim:)' <<<"$output" || true)
            # Another seed may miss a line that follows the comment `By chance`.
            line=$(grep -oP 'line \K\d+(?=:)' <<<"$failure" | head -1 || true)
            [[ $line && $(sed -n "$((line - 1))p" "$file") == '# By chance:'* ]] && continue
            printf '%s\n    %.300s\n' "driftless-sim replay $file --seed $seed" "$failure"
            failed=1
          done
          exit "$failed"
      - uses: actions/upload-artifact@v4
        if: ${{ !cancelled() }}
        with:
          name: shard-${{ matrix.shard }}
          path: found
