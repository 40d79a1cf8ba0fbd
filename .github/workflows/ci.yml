name: ci

on:
  pull_request:
  push:
    branches: [main]

permissions: {}

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  CARGO_TERM_COLOR: always
  # One compiler for every run, so that a new lint of tomorrow's does not turn today's commit red.
  TOOLCHAIN: 1.95.0

jobs:
  verify:
    name: verify
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: read # to check the sources out
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Install the toolchain
        run: |
          rustup toolchain install "$TOOLCHAIN" --profile minimal --component clippy,rustfmt
          rustup default "$TOOLCHAIN"
      - name: The gate
        run: .ci/run

  platforms:
    name: macOS, arm64 Linux and Windows compile
    runs-on: ubuntu-24.04
    timeout-minutes: 45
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
      - name: Type-check for each
        run: ci/platforms.sh --install

  engines:
    name: madsim and processes
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: read # to check the sources out
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Install the toolchain
        run: |
          rustup toolchain install "$TOOLCHAIN" --profile minimal --component clippy
          rustup default "$TOOLCHAIN"
      - name: Every scenario on every engine
        run: ci/engines.sh

  mutants:
    name: planted bugs
    runs-on: ubuntu-24.04
    timeout-minutes: 30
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
      - name: Each is found by those who must find it
        run: ci/mutants.sh

  observe:
    name: real servers
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    permissions:
      contents: read # to check the sources out
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Install the toolchain
        run: |
          rustup toolchain install "$TOOLCHAIN" --profile minimal --component clippy
          rustup default "$TOOLCHAIN"
      - name: Install the servers, and put them on trial
        run: ci/observe.sh --install

  programs:
    name: Redis and etcd under simulation
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: read # to check the sources out
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Install the toolchain
        run: |
          rustup toolchain install "$TOOLCHAIN" --profile minimal --component clippy
          rustup default "$TOOLCHAIN"
      - name: Install the servers, and run them as programs
        run: ci/programs.sh --install

  packages:
    name: packages as users make them
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read # to check the sources out
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Install the toolchain
        run: |
          rustup toolchain install "$TOOLCHAIN" --profile minimal --component clippy
          rustup default "$TOOLCHAIN"
      - name: Build and test them
        run: ci/packages.sh

  kernel:
    name: the kernel against others' tests
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read # to check the sources out
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Install the toolchain
        run: |
          rustup toolchain install "$TOOLCHAIN" --profile minimal --component clippy
          rustup default "$TOOLCHAIN"
      - name: Run tokio's tests in a trial
        run: ci/tokio.sh
      - name: Run the shared trials
        run: ci/like-linux.sh

  stateright:
    name: the sweep against stateright
    runs-on: ubuntu-24.04
    timeout-minutes: 20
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
      - name: Search for one bug with both
        run: ci/stateright.sh

  stores:
    name: published storage engines
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    permissions:
      contents: read # to check the sources out
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Install the toolchain
        run: |
          rustup toolchain install "$TOOLCHAIN" --profile minimal --component clippy
          rustup default "$TOOLCHAIN"
      - name: Install strace
        run: sudo apt-get update && sudo apt-get install --yes --no-install-recommends strace
      - name: Sweep them
        run: ci/stores.sh

  crates:
    name: published crates on trial
    runs-on: ubuntu-24.04
    timeout-minutes: 60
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
      - name: Every adapter builds, and its smallest case replays
        working-directory: examples/crates
        run: cargo test

  documents:
    name: commands of the documents
    runs-on: ubuntu-24.04
    timeout-minutes: 90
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
      - name: Run them as they stand there
        run: ci/documents.sh --install

  page:
    name: the page of a failure
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    permissions:
      contents: read # to check the sources out
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Install the toolchain and the browser
        run: |
          rustup toolchain install "$TOOLCHAIN" --profile minimal
          rustup default "$TOOLCHAIN"
          command -v google-chrome || { sudo apt-get update && sudo apt-get install --yes chromium; }
      - name: Build it and open it
        run: ci/page.sh

  oldest:
    name: the oldest compiler that we promise
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: read # to check the sources out
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Check with the rust-version of Cargo.toml
        run: |
          oldest=$(sed -nE 's/^rust-version = "(.*)"$/\1/p' Cargo.toml)
          rustup toolchain install "$oldest" --profile minimal
          cargo "+$oldest" check --locked

  policy:
    name: licences, advisories and workflows
    runs-on: ubuntu-24.04
    timeout-minutes: 30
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
      - name: Licences and advisories
        run: |
          cargo install cargo-deny --locked --version 0.20.2
          cargo deny --locked check
      - name: Workflows
        run: |
          pipx install check-jsonschema==0.39.0
          pipx install zizmor==1.32.0
          check-jsonschema --builtin-schema vendor.github-workflows .github/workflows/*.yml examples/workflows/*.yml
          zizmor --offline --no-progress .github/workflows examples/workflows/*.yml
