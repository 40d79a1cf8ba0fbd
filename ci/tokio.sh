#!/usr/bin/env bash
# Runs tokio's own tests of files, sockets and the multi-thread runtime, on Linux and inside a trial,
# and fails if one passes only on Linux. They come from the published crate, and use only loopback.
# Usage: ci/tokio.sh [CHECKOUT], to test another checkout of Tribunal.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
tribunal=$(realpath "${1:-.}")
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$PWD/target}/packages CARGO_PROFILE_DEV_DEBUG=false

copy=$(mktemp -d)
trap 'rm -rf "$copy"' EXIT
cp -r tests/tokio/. Cargo.lock "$copy"
sed -i "s|\.\./\.\./crates|$tribunal/crates|" "$copy/Cargo.toml"
cd "$copy"
python3 -B run.py
