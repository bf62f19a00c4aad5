# Publishes a release when a tag such as v0.2.0 is pushed. release/README.md says how to make one. The registry is that of
# the repository, so a fork publishes to its own.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  gate:
    uses: ./.github/workflows/gate.yml

  build:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm, macos-15, macos-15-intel]
    runs-on: ${{ matrix.runner }}
    # Old Linux, so that the programs run on older and newer ones.
    container: ${{ startsWith(matrix.runner, 'ubuntu') && 'rust:1-bookworm' || '' }}
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v5
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: release/check "$GITHUB_REF_NAME"
      - run: release/build
      - uses: actions/upload-artifact@v6
        with:
          name: ${{ matrix.runner }}
          path: target/release-files/
          retention-days: 1

  publish:
    needs: [gate, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: write
      packages: write
      # For signatures and attestations without keys.
      id-token: write
      attestations: write
    env:
      SOURCE: ${{ github.server_url }}/${{ github.repository }}
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v7
        with:
          path: target/release-files/
          merge-multiple: true
      - uses: sigstore/cosign-installer@v4
      - uses: docker/login-action@v4
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - run: cargo install --locked cargo-cyclonedx
      - id: published
        run: |
          registry=ghcr.io/${GITHUB_REPOSITORY,,}
          release/assemble "$registry" "$SOURCE"
          release/publish "$registry"
          xargs -n 1 cosign sign --yes < target/release-files/published.txt
          # Lines such as member=sha256:..., for the attestations below.
          sed -nE 's|.*/taffrail:.*@|member=|p; s|.*/taffrail-operator:.*@|operator=|p' target/release-files/published.txt >> "$GITHUB_OUTPUT"
          echo "registry=$registry" >> "$GITHUB_OUTPUT"
          cosign sign-blob --yes --bundle target/release-files/SHA256SUMS.sigstore.json target/release-files/SHA256SUMS
      - uses: actions/attest-build-provenance@v3
        with:
          subject-checksums: target/release-files/SHA256SUMS
      - uses: actions/attest-build-provenance@v3
        with:
          subject-name: ${{ steps.published.outputs.registry }}/taffrail
          subject-digest: ${{ steps.published.outputs.member }}
          push-to-registry: true
      - uses: actions/attest-build-provenance@v3
        with:
          subject-name: ${{ steps.published.outputs.registry }}/taffrail-operator
          subject-digest: ${{ steps.published.outputs.operator }}
          push-to-registry: true
      - run: |
          cd target/release-files
          cut -c 67- SHA256SUMS | xargs gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file notes.md \
            ${{ contains(github.ref_name, '-') && '--prerelease' || '' }} SHA256SUMS SHA256SUMS.sigstore.json
        env:
          GH_TOKEN: ${{ github.token }}
