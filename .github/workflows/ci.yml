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
  # Pinned, so that a new lint cannot fail an old commit.
  TOOLCHAIN: 1.95.0

jobs:
  verify:
    name: verify
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: read # for the checkout
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Install the toolchain
        run: |
          rustup toolchain install "$TOOLCHAIN" --profile minimal --component clippy,rustfmt
          rustup default "$TOOLCHAIN"
      - name: Run lints and tests
        run: .ci/run

  platforms:
    name: type-check on macOS, arm64 Linux and Windows
    runs-on: ubuntu-24.04
    timeout-minutes: 45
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
      - name: Type-check each target
        run: ci/platforms.sh --install

  engines:
    name: madsim and real engines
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
          rustup toolchain install "$TOOLCHAIN" --profile minimal --component clippy
          rustup default "$TOOLCHAIN"
      - name: Run every scenario on every engine
        run: ci/engines.sh

  mutants:
    name: planted bugs
    runs-on: ubuntu-24.04
    timeout-minutes: 30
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
      - name: Check that each planted bug is found
        run: ci/mutants.sh

  observe:
    name: real servers
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    permissions:
      contents: read # for the checkout
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Install the toolchain
        run: |
          rustup toolchain install "$TOOLCHAIN" --profile minimal --component clippy
          rustup default "$TOOLCHAIN"
      - name: Install and test the servers
        run: ci/observe.sh --install

  programs:
    name: Redis and etcd under simulation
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
          rustup toolchain install "$TOOLCHAIN" --profile minimal --component clippy
          rustup default "$TOOLCHAIN"
      - name: Install the servers, and run them as programs
        run: ci/programs.sh --install

  packages:
    name: templates and examples
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read # for the checkout
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Install the toolchain
        run: |
          rustup toolchain install "$TOOLCHAIN" --profile minimal --component clippy
          rustup default "$TOOLCHAIN"
      - name: Build and test the packages
        run: ci/packages.sh

  kernel:
    name: third-party tests on the simulated kernel
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read # for the checkout
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Install the toolchain
        run: |
          rustup toolchain install "$TOOLCHAIN" --profile minimal --component clippy
          rustup default "$TOOLCHAIN"
      - name: Run tokio's tests in simulation
        run: ci/tokio.sh
      - name: Test services that use published crates
        run: ci/like-linux.sh

  stateright:
    name: comparison with stateright
    runs-on: ubuntu-24.04
    timeout-minutes: 20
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
      - name: Search for the same bug with both tools
        run: ci/stateright.sh

  stores:
    name: published storage engines
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    permissions:
      contents: read # for the checkout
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
      - name: Run the crash sweeps
        run: ci/stores.sh

  crates:
    name: published crates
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
      - name: Build the adapters and replay their saved cases
        working-directory: examples/crates
        run: cargo test

  documents:
    name: documentation
    runs-on: ubuntu-24.04
    timeout-minutes: 90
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
      - name: Run the documented commands
        run: ci/documents.sh --install

  page:
    name: failure page
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    permissions:
      contents: read # for the checkout
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Install the toolchain and the browser
        run: |
          rustup toolchain install "$TOOLCHAIN" --profile minimal
          rustup default "$TOOLCHAIN"
          command -v google-chrome || { sudo apt-get update && sudo apt-get install --yes chromium; }
      - name: Build and test the page
        run: ci/page.sh

  oldest:
    name: minimum supported Rust version
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: read # for the checkout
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
      contents: read # for the checkout
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - name: Install the toolchain
        run: |
          rustup toolchain install "$TOOLCHAIN" --profile minimal
          rustup default "$TOOLCHAIN"
      - name: Check licences and advisories
        run: |
          cargo install cargo-deny --locked --version 0.20.2
          cargo deny --locked check
      - name: Lint the workflows
        run: |
          pipx install check-jsonschema==0.39.0
          pipx install zizmor==1.32.0
          check-jsonschema --builtin-schema vendor.github-workflows .github/workflows/*.yml examples/workflows/*.yml
          zizmor --offline --no-progress .github/workflows examples/workflows/*.yml
