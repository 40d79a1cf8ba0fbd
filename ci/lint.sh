#!/usr/bin/env bash
# Lints every crate, test and example. Any warning fails.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# The fuzz targets have their own workspace. Check that its lock file is up to date.
cargo metadata --manifest-path fuzz/Cargo.toml --locked --format-version 1 >/dev/null

# The side-by-side benchmarks are left out, because they build other simulators.
exec cargo clippy --workspace --exclude bench-peers --all-targets --features tests/copies --locked -- -D warnings
