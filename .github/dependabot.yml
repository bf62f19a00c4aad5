# The Go modules in e2e/tools are left out: they pin the upstream versions that Taffrail is compared with.
version: 2
updates:
  - package-ecosystem: github-actions
    directories: [/, /.github/actions/*]
    schedule:
      interval: weekly
    groups:
      actions:
        patterns: ["*"]
  - package-ecosystem: cargo
    directory: /
    schedule:
      interval: weekly
    groups:
      crates:
        update-types: [minor, patch]
        # These affect stored data or consensus, so each gets its own pull request.
        exclude-patterns: [fjall, lsm-tree, lz4_flex, "openraft*"]
  - package-ecosystem: rust-toolchain
    directory: /
    schedule:
      interval: monthly
