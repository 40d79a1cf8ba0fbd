name: nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      minutes:
        description: How long to search, in whole minutes
        default: "120"
      campaign:
        description: The stream of seeds; empty for one that nobody has tried
        default: ""

permissions: {}

concurrency:
  group: nightly
  cancel-in-progress: false

env:
  CARGO_TERM_COLOR: always
  TOOLCHAIN: 1.95.0

jobs:
  search:
    name: search
    runs-on: ubuntu-24.04
    timeout-minutes: 355
    permissions:
      contents: read # to check the sources out
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Install the toolchains
        run: |
          rustup toolchain install "$TOOLCHAIN" --profile minimal
          rustup default "$TOOLCHAIN"
          rustup toolchain install nightly --profile minimal
      - name: Search
        env:
          MINUTES: ${{ inputs.minutes || '120' }}
          CAMPAIGN: ${{ inputs.campaign || format('night-{0}-{1}', github.run_id, github.run_attempt) }}
        run: ci/nightly.sh --minutes "$MINUTES" --campaign "$CAMPAIGN" --out target/night
      - name: Whether the fuzzer sees a planted bug
        if: success() || failure()
        run: ci/fuzz-canary.sh
      - name: Show the report
        if: always()
        run: |
          if [ -f target/night/report.md ]; then
            cat target/night/report.md >> "$GITHUB_STEP_SUMMARY"
          fi
      - name: Keep the report and the failing cases
        if: always()
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: night-${{ github.run_id }}-${{ github.run_attempt }}
          path: target/night
          if-no-files-found: warn
          retention-days: 30

  crates:
    name: published crates on trial
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    permissions:
      contents: read # to check the sources out
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Install the toolchain
        run: |
          rustup toolchain install "$TOOLCHAIN" --profile minimal
          rustup default "$TOOLCHAIN"
      - name: Known bugs are found, good versions hold
        run: ci/crates.sh
