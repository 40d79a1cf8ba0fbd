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
        description: The name from which seeds are derived; empty for a new one
        default: ""

permissions: {}

concurrency:
  group: nightly
  cancel-in-progress: false

env:
  CARGO_TERM_COLOR: always
  TOOLCHAIN: 1.95.0

jobs:
  check:
    name: ${{ matrix.check }}
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    permissions:
      contents: read # for the checkout
    strategy:
      fail-fast: false
      matrix:
        check: [engines, mutants, observe, page, platforms, msrv, policy, packages, documents,
          tokio, syscalls, like-linux, power-cut, programs, stack, known-bugs, systems, tutorial,
          compose, images, recipes, libraries, snapshots, crates, stores, fuzz-canary, search,
          aimed, power, benchmarks, turmoil, stateright, coverage, docker, arm64, installs, wheel,
          semver, sagas]
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
          fetch-depth: 0 # `semver` needs the last release
      - name: Install the toolchain
        run: |
          rustup toolchain install "$TOOLCHAIN" --profile minimal --component clippy,rustfmt
          rustup default "$TOOLCHAIN"
      - name: Install micromamba
        if: contains(fromJSON('["known-bugs", "recipes", "libraries", "compose", "docker"]'), matrix.check)
        run: |
          conda create --yes --prefix "$HOME/mamba" --override-channels -c conda-forge micromamba
          echo "$HOME/mamba/bin" >>"$GITHUB_PATH"
      # These need Debian 12's packages, or privileges to build images or to run an engine.
      - name: Run the check on Debian
        if: contains(fromJSON('["libraries", "images", "compose", "docker", "arm64"]'), matrix.check)
        env:
          CHECK: ${{ matrix.check }}
        run: |
          docker run --rm --privileged --env CHECK --volume "$PWD:/checkout" --volume /tmp \
            --volume "$HOME/mamba:/mamba" --workdir /checkout "rust:$TOOLCHAIN-bookworm" sh -c \
            'git config --global safe.directory /checkout && rustup component add clippy &&
             PATH=$PATH:/mamba/bin ci/check --install "$CHECK"'
      - name: Run the check
        if: ${{ !contains(fromJSON('["libraries", "images", "compose", "docker", "arm64"]'), matrix.check) }}
        env:
          CHECK: ${{ matrix.check }}
          AS_ROOT: ${{ matrix.check == 'power-cut' && 'sudo' || '' }}
        run: $AS_ROOT ci/check --install "$CHECK"

  # This check has its own job, because it keeps corpora and reports findings.
  seeds:
    name: seeds
    runs-on: ubuntu-24.04
    timeout-minutes: 355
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
        run: ci/check --install seeds --minutes "$MINUTES" --campaign "$CAMPAIGN" --out target/night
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
    needs: seeds
    if: always() && needs.seeds.result != 'success'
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
