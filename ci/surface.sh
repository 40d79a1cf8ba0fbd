#!/usr/bin/env bash
# Tests ../shared/surface, a user's package that names the whole public API of the first release.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

surface=${TRIBUNAL_SHARED:-../shared}/surface
if [ ! -d "$surface" ]; then
  echo "surface: ignored, because $surface is missing"
  exit 0
fi

copy=$(mktemp -d)
trap 'rm -rf "$copy"' EXIT
cp -r --no-preserve=mode "$surface/." Cargo.lock "$copy"
sed -i "s|/path/to/crates/tribunal|$PWD/crates/tribunal|" "$copy/Cargo.toml"
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$PWD/target}/packages CARGO_PROFILE_DEV_DEBUG=false
cd "$copy"
cargo test
