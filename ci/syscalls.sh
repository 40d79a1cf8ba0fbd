#!/usr/bin/env bash
# Runs the tests of the crate `nix` on Linux and as simulated programs, and fails if a result is not
# the one in tests/syscalls/expected.tsv. Only the tests in that file run: they need no privileges,
# and use only local files and loopback.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$PWD/target} CARGO_PROFILE_DEV_DEBUG=false
version=0.31.3
list=$PWD/tests/syscalls/expected.tsv
run=$CARGO_TARGET_DIR/debug/examples/run

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cargo build --package kernel --example run --locked
cd "$work"
cargo new --quiet --vcs none fetch
cargo add --quiet --manifest-path fetch/Cargo.toml "nix@=$version"
manifest=$(cargo metadata --format-version 1 --manifest-path fetch/Cargo.toml |
  jq -r '.packages[] | select(.name == "nix").manifest_path')
cp -r "$(dirname "$manifest")" nix
cargo test --manifest-path nix/Cargo.toml --target-dir "$CARGO_TARGET_DIR/nix" --locked \
  --all-features --test test --test test-prctl --no-run --message-format json |
  jq -r '.executable | strings' | xargs cp -t .
mv test_prctl-* prctl
mv test-* test

# The simulated user has no privileges, so the real one must have none either.
as_user=()
if [ "$(id -u)" = 0 ]; then
  as_user=(setpriv --reuid 65534 --regid 65534 --clear-groups)
  chmod 755 .
fi

# Prints the result of the test $2 of the program $1. Linux must pass it.
result() {
  local command=("./$1" --exact "$2" --nocapture) output status=0
  if ! output=$(timeout 60 "${as_user[@]}" "${command[@]}" 2>&1) || [[ $output != *" 1 passed"* ]]; then
    echo "fails on Linux"
    return
  fi
  output=$("$run" "${command[@]}" 2>&1) || status=$?
  if [ $status = 0 ] && [[ $output = *" 1 passed"* ]]; then
    echo pass
  elif [ $status = 125 ] && [[ $output = *"error: not simulated: "* ]]; then
    sed -n 's/^error: not simulated: /unknown: /p' <<<"$output"
  else
    echo differs
  fi
}

grep -v '^#' "$list" | cut -f 1-3 >expected
while IFS=$'\t' read -r program name _; do
  printf '%s\t%s\t%s\n' "$program" "$name" "$(result "$program" "$name" </dev/null)"
done <expected >actual
cut -f 3 actual | cut -d : -f 1 | sort | uniq -c
diff expected actual
