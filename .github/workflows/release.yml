# Publishes a release when a tag such as v0.2.0 is pushed. A manual run is a dry run: it skips the job `publish`.
# The registry is that of the repository, so a fork publishes to its own. See release/README.md.
name: release
on:
  push:
    tags: ["v*"]
  workflow_dispatch:
    inputs:
      suites:
        description: Include the gate and the nightly suites in this dry run
        type: boolean
        default: true
permissions:
  contents: read
env:
  SOURCE: ${{ github.server_url }}/${{ github.repository }}
jobs:
  gate:
    if: github.event_name == 'push' || inputs.suites
    uses: ./.github/workflows/gate.yml
    permissions:
      contents: read
      actions: read

  nightly:
    if: github.event_name == 'push' || inputs.suites
    uses: ./.github/workflows/nightly.yml

  build:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm, macos-15, macos-15-intel]
    runs-on: ${{ matrix.runner }}
    # Debian 12 has the glibc of the distroless base. rust-toolchain.toml selects the compiler.
    container: ${{ startsWith(matrix.runner, 'ubuntu') && 'rust:1-bookworm' || '' }}
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - if: github.ref_type == 'tag'
        run: release/check "$GITHUB_REF_NAME"
      - run: rustup toolchain install --no-self-update
      - run: release/build
      # The next job tests the archives for Linux.
      - if: runner.os == 'macOS'
        run: release/test archives
      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: built-archives-${{ matrix.runner }}
          path: target/release-files/*.tar.gz
          if-no-files-found: error
          retention-days: 7

  images-and-tests:
    needs: build
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with:
          name: built-archives-${{ matrix.runner }}
          path: ${{ runner.temp }}/release
      # Outside target/, which rust-cache prunes.
      - run: echo "RELEASE_OUT=$RUNNER_TEMP/release" >> "$GITHUB_ENV"
      # Built and uploaded before a cache is restored, so that no cached file can affect them.
      - run: release/images
      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: built-images-${{ matrix.runner }}
          path: ${{ runner.temp }}/release/image-*.tar
          if-no-files-found: error
          overwrite: true
          retention-days: 7
      - uses: ./.github/actions/setup
      - run: .github/as-root .ci/packages
      - run: e2e/tools/build etcd suites
      - run: release/test archives
      - run: release/test images
      - name: Run etcd's common tests against the released member
        run: |
          tar -xzf "$RELEASE_OUT"/taffrail-[0-9]*.tar.gz -C "$RUNNER_TEMP" --strip-components 1
          .github/as-root env JOBS=4 "LOGS=$PWD/target/logs/etcd" e2e/compat/etcd-tests "$RUNNER_TEMP/taffrail"
      - run: .github/as-root env "RELEASE_IMAGES=$RELEASE_OUT" e2e/operator/kind
      - uses: ./.github/actions/logs
        if: failure() || cancelled()

  assemble:
    needs: images-and-tests
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    services:
      registry:
        image: registry:2
        ports: ["5000:5000"]
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with:
          pattern: built-*
          path: target/release-files/
          merge-multiple: true
      - run: rustup toolchain install --no-self-update
      - run: cargo install --locked cargo-cyclonedx
      - run: release/assemble "ghcr.io/${GITHUB_REPOSITORY,,}" "$SOURCE"
      - name: Publish to a temporary registry, and pull from it
        run: |
          REGISTRY_PLAIN_HTTP=localhost:5000 release/publish localhost:5000/dry-run
          grep -v /charts/ target/release-files/published.txt | xargs -n 1 docker pull
          rm target/release-files/published.txt
      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with:
          name: release
          path: target/release-files/
          retention-days: 7

  publish:
    if: github.event_name == 'push'
    needs: [gate, nightly, assemble]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: write
      packages: write
      # For signatures and attestations without keys.
      id-token: write
      attestations: write
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with:
          name: release
          path: target/release-files/
      - uses: sigstore/cosign-installer@faadad0cce49287aee09b3a48701e75088a2c6ad # v4.0.0
      - run: docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
        env:
          TOKEN: ${{ github.token }}
      - id: published
        run: |
          registry=ghcr.io/${GITHUB_REPOSITORY,,}
          release/publish "$registry"
          xargs -n 1 cosign sign --yes < target/release-files/published.txt
          # Lines such as member=sha256:..., for the attestations below.
          sed -nE 's|.*/taffrail:.*@|member=|p; s|.*/taffrail-operator:.*@|operator=|p; s|.*/etcd:.*@|kubeadm=|p' target/release-files/published.txt >> "$GITHUB_OUTPUT"
          echo "registry=$registry" >> "$GITHUB_OUTPUT"
          cosign sign-blob --yes --bundle target/release-files/SHA256SUMS.sigstore.json target/release-files/SHA256SUMS
      - uses: actions/attest-build-provenance@977bb373ede98d70efdf65b84cb5f73e068dcc2a # v3.0.0
        with:
          subject-checksums: target/release-files/SHA256SUMS
      - uses: actions/attest-build-provenance@977bb373ede98d70efdf65b84cb5f73e068dcc2a # v3.0.0
        with:
          subject-name: ${{ steps.published.outputs.registry }}/taffrail
          subject-digest: ${{ steps.published.outputs.member }}
          push-to-registry: true
      - uses: actions/attest-build-provenance@977bb373ede98d70efdf65b84cb5f73e068dcc2a # v3.0.0
        with:
          subject-name: ${{ steps.published.outputs.registry }}/taffrail-operator
          subject-digest: ${{ steps.published.outputs.operator }}
          push-to-registry: true
      - uses: actions/attest-build-provenance@977bb373ede98d70efdf65b84cb5f73e068dcc2a # v3.0.0
        with:
          subject-name: ${{ steps.published.outputs.registry }}/etcd
          subject-digest: ${{ steps.published.outputs.kubeadm }}
          push-to-registry: true
      - run: |
          cd target/release-files
          cut -c 67- SHA256SUMS | xargs gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file notes.md \
            ${{ contains(github.ref_name, '-') && '--prerelease' || '' }} SHA256SUMS SHA256SUMS.sigstore.json
        env:
          GH_TOKEN: ${{ github.token }}
