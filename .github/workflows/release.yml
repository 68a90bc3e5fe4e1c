name: Release

# A tag such as v0.3.0 drafts a release with static Linux binaries. A manual run only builds them.
on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  build:
    strategy:
      matrix:
        include:
          - {runner: ubuntu-24.04, target: x86_64-unknown-linux-musl}
          - {runner: ubuntu-24.04-arm, target: aarch64-unknown-linux-musl}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 45
    env:
      TARGET: ${{ matrix.target }}
    steps:
      - uses: actions/checkout@v4
      # The image's first stage, so that the image and the archive hold the same binary.
      - name: Build
        run: |
          docker build --file node/packaging/Dockerfile --target build --tag build .
          docker cp "$(docker create build):/out/driftless" driftless
      - name: Compare the version with the tag
        if: github.ref_type == 'tag'
        run: test "$(./driftless --version)" = "driftless ${GITHUB_REF_NAME#v}"
      - name: Run a cluster
        run: ./driftless demo
      - name: Pack
        run: tar --create --gzip --file "driftless-$TARGET.tar.gz" driftless LICENSE CHANGELOG.md
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.target }}
          path: driftless-*.tar.gz

  draft:
    if: github.ref_type == 'tag'
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          merge-multiple: true
      - name: Draft the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          sha256sum driftless-*.tar.gz > SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." driftless-*.tar.gz SHA256SUMS
