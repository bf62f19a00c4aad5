# The suites that take too long for each change. A release requires them too. See docs/ci.md.
name: nightly
on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
  workflow_call:
permissions:
  contents: read
jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        part: [everything, simulation, sim_bugs, explorer, fuzz, hostile, fleet, previous_etcd, readme, release,
               dockerfiles, kind_scenarios, kubernetes_versions, stores, disaster, benchmark]
    name: ${{ matrix.part }}
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          # With tags, for the last release.
          fetch-depth: 0
      - uses: ./.github/actions/setup
      - run: .github/as-root .ci/nightly ${{ matrix.part }}
      - uses: ./.github/actions/logs
        if: failure() || cancelled()
