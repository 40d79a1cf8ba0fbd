name: release

on:
  push:
    tags: ["v*"]

permissions: {}

concurrency:
  group: release-${{ github.ref }}

env:
  TOOLCHAIN: 1.95.0

jobs:
  gate:
    # For a workflow, unlike an action, `./` already means this commit and not the checkout.
    uses: ./.github/workflows/ci.yml # zizmor: ignore[self-repository]
    permissions:
      contents: read # for the checkout

  binary:
    name: binary
    needs: gate
    # The binary needs at least the glibc that it was built with.
    runs-on: ubuntu-22.04
    timeout-minutes: 60
    permissions:
      contents: write # to create the release
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      # pip does not upgrade to a wheel of the same version.
      - name: Compare the tag with the version
        run: |
          grep --fixed-strings --line-regexp "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml ||
            { echo "Set the version in Cargo.toml to that of $GITHUB_REF_NAME." && exit 1; }
      - name: Install the toolchain
        run: |
          rustup toolchain install "$TOOLCHAIN" --profile minimal
          rustup default "$TOOLCHAIN"
      # A build from git remembers its commit, which `init` and the builds on demand need.
      - name: Build
        run: cargo install --locked --git "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" --rev "$GITHUB_SHA" --root dist cli
      - name: Build and install the wheel
        run: |
          python3 ci/wheel.py dist/bin/tribunal dist
          python3 -m venv "$RUNNER_TEMP/venv"
          "$RUNNER_TEMP/venv/bin/pip" install --no-index dist/*.whl
      - name: Find the template's bug
        run: |
          "$RUNNER_TEMP/venv/bin/tribunal" init --programs "$RUNNER_TEMP/system"
          status=0
          PATH=/usr/bin:/bin "$RUNNER_TEMP/venv/bin/tribunal" test "$RUNNER_TEMP/system" || status=$?
          [ "$status" = 1 ]
      - name: Publish
        env:
          GH_TOKEN: ${{ github.token }}
          ARCHIVE: tribunal-x86_64-linux.tar.gz
        run: |
          tar -czf "$ARCHIVE" LICENSE-* -C dist/bin tribunal
          sha256sum "$ARCHIVE" >"$ARCHIVE.sha256"
          gh release create "$GITHUB_REF_NAME" --verify-tag --notes "See CHANGELOG.md." "$ARCHIVE" "$ARCHIVE.sha256" dist/*.whl
