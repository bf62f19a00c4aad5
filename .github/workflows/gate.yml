# The checks that a change must pass. See docs/ci.md.
name: gate
on:
  pull_request:
  push:
    branches: [main]
  workflow_call:
permissions:
  contents: read
  # To find the last green commit.
  actions: read
concurrency:
  group: gate-${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  suite:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04]
        part: [lint, tests, member, compat, kubernetes]
        include:
          - {runner: ubuntu-24.04-arm, part: tests}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          fetch-depth: 0
      - uses: ./.github/actions/setup
        with:
          cache: ${{ matrix.part }}
      # For a release, every file counts as changed.
      - if: github.workflow == 'gate'
        run: echo "BASE=$(.ci/last-green)" | tee -a "$GITHUB_ENV"
        env:
          GH_TOKEN: ${{ github.token }}
      - run: .github/as-root .ci/run ${{ matrix.part }}
      - uses: ./.github/actions/logs
        if: failure() || cancelled()

  kind:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
      - uses: ./.github/actions/setup
        with:
          cache: kind
      - run: .github/as-root .ci/packages
      - run: .github/as-root e2e/operator/kind
      - uses: ./.github/actions/logs
        if: failure() || cancelled()

  msrv:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
      - run: sed -n 's/^rust-version = "\(.*\)"/RUSTUP_TOOLCHAIN=\1/p' Cargo.toml | grep . >> "$GITHUB_ENV"
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal --no-self-update
      - uses: Swatinem/rust-cache@c19371144df3bb44fab255c43d04cbc2ab54d1c4 # v2.9.1
        with:
          save-if: ${{ github.ref == 'refs/heads/main' }}
      - run: cargo check --workspace --all-targets --locked

  rustdoc:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
      - run: rustup toolchain install --no-self-update
      - uses: Swatinem/rust-cache@c19371144df3bb44fab255c43d04cbc2ab54d1c4 # v2.9.1
        with:
          save-if: ${{ github.ref == 'refs/heads/main' }}
      - run: cargo doc --workspace --no-deps --locked
        env:
          RUSTDOCFLAGS: -D rustdoc::broken_intra_doc_links

  macos:
    runs-on: macos-15
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
      - run: rustup toolchain install --no-self-update
      - uses: Swatinem/rust-cache@c19371144df3bb44fab255c43d04cbc2ab54d1c4 # v2.9.1
        with:
          save-if: ${{ github.ref == 'refs/heads/main' }}
      - run: cargo build --workspace --all-targets --locked

  # The one check for branch protection. It must run after failures too, because a skipped check counts as passed.
  gate:
    if: always()
    needs: [suite, kind, msrv, rustdoc, macos]
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - run: jq --exit-status 'all(.result == "success")' <<< "$NEEDS"
        env:
          NEEDS: ${{ toJSON(needs) }}
