name: Set up a Linux runner
description: Installs Rust, Go and micromamba, and restores the build caches.
inputs:
  cache:
    description: Name of the cache of upstream tools. Without one, caches are only read.
    default: ""
runs:
  using: composite
  steps:
    - name: Free disk space
      if: runner.environment == 'github-hosted'
      run: sudo rm -rf /usr/local/lib/android /usr/share/dotnet
      shell: bash
    - run: rustup toolchain install --no-self-update
      shell: bash
    - uses: actions/setup-go@7a3fe6cf4cb3a834922a1244abfce67bcef6a0c5 # v6.2.0
      id: go
      with:
        go-version: "1.26"
        cache: false
    - uses: mamba-org/setup-micromamba@d7c9bd84e824b79d2af72a2d4196c7f4300d3476 # v3.0.0
      with:
        init-shell: none
        post-cleanup: none
    - uses: Swatinem/rust-cache@c19371144df3bb44fab255c43d04cbc2ab54d1c4 # v2.9.1
      with:
        shared-key: tests
        save-if: ${{ github.ref == 'refs/heads/main' && inputs.cache == 'tests' }}
    # Caches are saved in reverse order, so this one is saved before rust-cache prunes target/.
    - uses: actions/cache@cdf6c1fa76f9f475f3d7449005a359c84ca0f306 # v5.0.3
      if: inputs.cache != ''
      with:
        path: target/tools
        key: tools-${{ runner.arch }}-${{ inputs.cache }}-${{ steps.go.outputs.go-version }}-${{ hashFiles('e2e/tools/**', '.ci/lint') }}
        restore-keys: tools-${{ runner.arch }}-${{ inputs.cache }}-
    - uses: actions/cache/restore@cdf6c1fa76f9f475f3d7449005a359c84ca0f306 # v5.0.3
      if: inputs.cache == ''
      with:
        path: target/tools
        key: tools-${{ runner.arch }}-kubernetes-
        restore-keys: tools-${{ runner.arch }}-kubernetes-
    # etcd's cached test binaries read their fixtures from Go's module cache.
    - run: go -C e2e/tools/etcd mod download go.etcd.io/etcd/tests/v3
      shell: bash
