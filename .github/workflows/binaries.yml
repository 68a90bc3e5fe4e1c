# Builds the shipped binaries, and runs a cluster with each. CI calls this for every change, so that
# a release is never their first build. The build trains its program, so each runner must be of the
# target's architecture.
name: Binaries

on: workflow_call

permissions:
  contents: read

jobs:
  build:
    strategy:
      fail-fast: false
      matrix:
        include:
          - {runner: ubuntu-24.04, target: x86_64-unknown-linux-musl}
          - {runner: ubuntu-24.04-arm, target: aarch64-unknown-linux-musl}
          - {runner: macos-15, target: aarch64-apple-darwin}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    env:
      TARGET: ${{ matrix.target }}
    steps:
      - uses: actions/checkout@v4
      # The image's first stage, so that the image and the archive hold the same binary.
      - name: Build for Linux
        if: runner.os == 'Linux'
        run: |
          docker build --file node/packaging/Dockerfile --target build --tag build .
          docker cp "$(docker create build):/out/driftless" driftless
      # The first stage is in the cache by now.
      - name: Run the image for users of Redis
        if: runner.os == 'Linux'
        run: |
          docker build --file node/packaging/Dockerfile --tag main .
          docker build --build-arg MAIN=main --tag for-redis node/packaging/redis
          docker run --detach --name server for-redis --appendonly yes
          timeout 60 sh -c 'until docker exec server redis-cli -e set a 1; do sleep 1; done'
          docker run --rm for-redis redis-cli -e -h \
            "$(docker inspect --format '{{.NetworkSettings.Networks.bridge.IPAddress}}' server)" get a
          docker stop server
          test "$(docker wait server)" = 0
      - name: Build for macOS
        if: runner.os == 'macOS'
        env:
          CARGO_BUILD_TARGET: ${{ matrix.target }}
          RUSTUP_TOOLCHAIN: "1.100"
        run: |
          rustup toolchain install 1.100 --profile minimal --component llvm-tools
          node/packaging/dist/build.sh driftless
      - name: Compare the version with the tag
        if: github.ref_type == 'tag'
        run: test "$(./driftless --version)" = "driftless ${GITHUB_REF_NAME#v}"
      - name: Run a cluster
        run: ./driftless demo
      - name: Pack
        env:
          # Otherwise the tar of macOS adds a hidden file for the attributes of each file.
          COPYFILE_DISABLE: "1"
        run: tar -czf "driftless-$TARGET.tar.gz" driftless LICENSE CHANGELOG.md
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.target }}
          path: driftless-*.tar.gz
          retention-days: 7
