# What takes too long for each change.
name: nightly
on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        part: [everything, simulation, explorer, fuzz, readme, release, kubernetes_versions, stores, benchmark]
    name: ${{ matrix.part }}
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    steps:
      - uses: actions/checkout@v5
        with:
          # With tags, for the last release.
          fetch-depth: 0
      - uses: actions/setup-go@v6
        with:
          go-version: stable
          cache: false
      - uses: mamba-org/setup-micromamba@v2
        if: matrix.part == 'stores'
      # The tests start nodes of Kubernetes and networks of their own.
      - run: sudo env "PATH=$PATH" "HOME=$HOME" "GITHUB_STEP_SUMMARY=$GITHUB_STEP_SUMMARY" .ci/nightly ${{ matrix.part }}
