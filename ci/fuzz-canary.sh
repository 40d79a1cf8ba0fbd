#!/usr/bin/env bash
# Tests the fuzz target `case`: with a bug planted in every protocol, it must find one in a minute.
#
#   ci/fuzz-canary.sh [SECONDS]     the time to fuzz, excluding the build (default: 60)
#
# Exit codes: 0 the bug was found and its repro replays · 1 it was not · 64 wrong command line · 70
# the target does not build.
set -uo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit 70

seconds=${1:-60}
[[ $seconds =~ ^[1-9][0-9]{0,3}$ ]] || {
  printf 'fuzz-canary: SECONDS takes a whole number from 1 to 9999, not %s\n' "$seconds" >&2
  exit 64
}
room=$(mktemp -d) || exit 70
trap 'rm -rf "$room"' EXIT
mkdir "$room/corpus"

cargo +nightly fuzz build --sanitizer none --features broken case || exit 70
began=$SECONDS
export FUZZ_REPROS=$room/repros
if cargo +nightly fuzz run --sanitizer none --features broken case "$room/corpus" fuzz/corpus/case -- \
  -max_total_time="$seconds" -artifact_prefix="$room/" >"$room/log" 2>&1; then
  tail -5 "$room/log"
  printf 'fuzz-canary: the planted bug was not found in %s s\n' "$seconds" >&2
  exit 1
fi
took=$((SECONDS - began))
repro=$(find "$room" -name '*.toml' -print -quit)
if [ -z "$repro" ]; then
  tail -20 "$room/log"
  printf 'fuzz-canary: the run ended without a find\n' >&2
  exit 1
fi
grep -m1 '^signature' "$repro"
cargo run --release --locked --quiet -- replay "$repro" | tail -3
code=${PIPESTATUS[0]}
if [ "$code" -ne 1 ]; then
  printf 'fuzz-canary: the repro does not reproduce: replay ended %s\n' "$code" >&2
  exit 1
fi
printf 'fuzz-canary: found, shrunk and replayed; the fuzzer took %s s\n' "$took"
