name: Upload logs
description: Keeps the logs of the suites, and inputs that failed a fuzz target.
runs:
  using: composite
  steps:
    # Artifacts cannot contain some characters that the names of tests have.
    - run: sudo tar --ignore-failed-read -czf "$RUNNER_TEMP/logs.tar.gz" target/logs server/fuzz/artifacts
      shell: bash
    - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
      with:
        name: logs-${{ github.job }}-${{ matrix.part }}-${{ runner.arch }}-${{ github.run_attempt }}
        path: ${{ runner.temp }}/logs.tar.gz
        retention-days: 14
