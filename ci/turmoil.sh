#!/usr/bin/env bash
# Compares the service template's trial with the same service on turmoil, in CPU time. Both run in
# the template's profile with their simulator optimised, and with as many cases and calls.
# Usage: ci/turmoil.sh [CASES]
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$PWD/target}/packages CASES=${1:-2000}

copy=$(mktemp -d)
trap 'rm -rf "$copy"' EXIT
cp -r examples/own-service/{Cargo.toml,Cargo.lock,src,tests} "$copy"
cp tests/turmoil/turmoil.rs "$copy/tests"
sed -i "s|\.\./\.\./crates|$PWD/crates|" "$copy/Cargo.toml"
cd "$copy"
cargo add --quiet --dev turmoil@0.7.2 --features unstable-fs
sed -i '/^kernel = /a turmoil = { opt-level = 2 }' Cargo.toml
# A file handle of turmoil does not follow a rename, so the port opens the log again.
sed -e 's/use std::fs::/use turmoil::fs::shim::std::fs::/' -e 's/use tokio::net::/use turmoil::net::/' \
  -e 's/path.try_exists()?/fs::exists(\&path)/' -e 's/File::open(folder)?.sync_all()/fs::sync_dir(folder)/' \
  -e 's/fs::rename(&copy, &path)?;/& let log = fs::OpenOptions::new().append(true).open(\&path)?;/' \
  -e '/^\/\/!/d' src/lib.rs > ported.rs
sed -i "s/seeds = 200/seeds = $CASES/" tests/trial.rs
cargo test --no-run --test trial --test turmoil

# Prints the CPU seconds of a test, and leaves its output in the file `output`.
seconds() {
  local TIMEFORMAT='%U %S'
  { time cargo test --test "$1" what_is_acknowledged -- --nocapture > output 2>&1; } 2> usage ||
    { cat output >&2 && return 1; }
  awk '{ print $1 + $2 }' usage
}
ours=$(seconds trial)
CALLS=$(($(grep -Po 'of \K\d+(?= operations)' output) / CASES))
export CALLS
theirs=$(seconds turmoil)
awk -v ours="$ours" -v theirs="$theirs" -v cases="$CASES" -v calls="$CALLS" 'BEGIN {
  printf "cases of %d calls per CPU second: Tribunal %.0f, turmoil %.0f, ratio %.2f\n",
    calls, cases / ours, cases / theirs, theirs / ours }'
