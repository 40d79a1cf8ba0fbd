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
      contents: read # for the checkout
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Install the toolchains
        run: |
          rustup toolchain install "$TOOLCHAIN" --profile minimal
          rustup default "$TOOLCHAIN"
          rustup toolchain install nightly --profile minimal
      - name: Restore the fuzzers' corpora
        uses: actions/cache/restore@cdf6c1fa76f9f475f3d7449005a359c84ca0f306 # v5.0.3
        with:
          path: target/fuzz-corpus
          key: corpus-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: corpus-
      - name: Search
        # Shorter than the job's limit, so that the steps below run after a timeout too.
        timeout-minutes: 300
        env:
          MINUTES: ${{ inputs.minutes || '120' }}
          CAMPAIGN: ${{ inputs.campaign || format('night-{0}-{1}', github.run_id, github.run_attempt) }}
        run: ci/nightly.sh --minutes "$MINUTES" --campaign "$CAMPAIGN" --out target/night
      - name: Check that the fuzzer finds a planted bug
        if: success() || failure()
        timeout-minutes: 40
        run: ci/fuzz-canary.sh
      - name: Show the report
        if: always()
        run: |
          if [ -f target/night/report.md ]; then
            cat target/night/report.md >> "$GITHUB_STEP_SUMMARY"
          fi
      - name: Upload the report and the failing cases
        if: always()
        uses: actions/upload-artifact@bbbca2ddaa5d8feaa63e36b76fdaad77386f024f # v7.0.0
        with:
          name: night-${{ github.run_id }}-${{ github.run_attempt }}
          # The second directory has the findings of an interrupted campaign.
          path: |
            target/night
            target/tribunal/repros
          if-no-files-found: warn
          retention-days: 30
      - name: Save the fuzzers' corpora
        if: always()
        uses: actions/cache/save@cdf6c1fa76f9f475f3d7449005a359c84ca0f306 # v5.0.3
        with:
          path: target/fuzz-corpus
          key: corpus-${{ github.run_id }}-${{ github.run_attempt }}

  issues:
    name: issues
    needs: search
    if: always() && needs.search.result != 'success'
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: read # for the checkout
      issues: write # one for each new signature
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: night-*
          merge-multiple: true
          path: findings
      - name: File an issue for each new signature
        env:
          GH_TOKEN: ${{ github.token }}
        run: python3 examples/workflows/file_issues.py findings/night/repros

  power:
    name: search benchmark
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: read # for the checkout
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Install the toolchain
        run: |
          rustup toolchain install "$TOOLCHAIN" --profile minimal
          rustup default "$TOOLCHAIN"
      - name: Compare with random cases on the tuning set
        run: ci/search.sh tuning

  crates:
    name: published crates
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    permissions:
      contents: read # for the checkout
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Install the toolchain
        run: |
          rustup toolchain install "$TOOLCHAIN" --profile minimal
          rustup default "$TOOLCHAIN"
      - name: Check that known bugs are found and fixed versions hold
        run: ci/crates.sh
