#!/usr/bin/env bash
# Tests a copy of a package in ../shared against this checkout, if that package is present.
# Usage: ci/shared-package.sh NAME [ARGUMENTS OF cargo test]
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

package=${TRIBUNAL_SHARED:-../shared}/$1
if [ ! -d "$package" ]; then
  echo "$1: ignored, because $package is missing"
  exit 0
fi

copy=$(mktemp -d)
trap 'rm -rf "$copy"' EXIT
cp -r --no-preserve=mode "$package/." Cargo.lock "$copy"
sed -i "s|/path/to/crates/tribunal|$PWD/crates/tribunal|" "$copy/Cargo.toml"
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$PWD/target}/packages CARGO_PROFILE_DEV_DEBUG=false
cd "$copy"
cargo test "${@:2}"
