#!/usr/bin/env bash
# Searches new cases for about MINUTES, not counting the builds: with `cargo test`, and for half of
# that time with the fuzz targets if the package has any. A failure does not end the search.
#
#   bash .github/scripts/search.sh MINUTES
#
# Repros go to target/tribunal/repros, and libFuzzer's failing inputs to target/tribunal/fuzz.
# Exits with 1 if anything failed, and with 64 on a wrong command line.
# shellcheck disable=SC2317,SC2329 # `rounds` calls the other functions
set -uo pipefail

minutes=${1:-}
if [[ ! $minutes =~ ^[1-9][0-9]{0,2}$ ]] || ((minutes > 300)); then
  echo 'usage: search.sh MINUTES, a whole number from 1 to 300' >&2
  exit 64
fi
export CI=true CARGO_TARGET_DIR=$PWD/target
status=0
# Optimized dependencies take longer to build, but run many more cases in a night.
optimized=(--config 'profile.dev.package."*".opt-level=3')
if grep -qs '^\[profile\.nightly\]' Cargo.toml; then optimized=(--profile nightly); fi
fuzz_flags=(-O --sanitizer none --no-trace-compares)
seconds=$((minutes * 60))
[ ! -f fuzz/Cargo.toml ] || seconds=$((seconds / 2))

# Runs a command in rounds until `seconds` have passed, with the time that is left as its last
# argument. A round that fails may end at once, so their number is limited too.
rounds() {
  local seconds=$1 end=$((SECONDS + $1)) left round
  shift
  for ((round = 0; round * 60 < seconds; round++)); do
    left=$((end - SECONDS))
    ((left > 0)) || break
    "$@" "$left" || status=1
  done
}

# Each trial gets up to a minute. Each round draws different cases.
trials() {
  local campaign=$((RANDOM << 30 | RANDOM << 15 | RANDOM)) limit=$(($1 < 60 ? $1 : 60))
  echo "== TRIBUNAL_CAMPAIGN=$campaign TRIBUNAL_STRATEGY=portfolio TRIBUNAL_BUDGET=${limit}s"
  TRIBUNAL_CAMPAIGN=$campaign TRIBUNAL_STRATEGY=portfolio TRIBUNAL_BUDGET=${limit}s \
    cargo test --no-fail-fast "${optimized[@]}"
}

# libFuzzer's timeout for one input includes the minute that shrinking a find may take.
# A round gets all the time that is left, so there is another only after a failure. It starts
# without libFuzzer's corpus, whose inputs would only repeat their cases.
fuzz() {
  rm -rf target/fuzz-corpus
  mkdir -p "target/tribunal/fuzz/$1" target/fuzz-corpus
  cargo fuzz run "${fuzz_flags[@]}" "$1" target/fuzz-corpus -- \
    -max_total_time="$2" -timeout=180 -len_control=0 -entropic=0 -artifact_prefix="target/tribunal/fuzz/$1/"
}

if cargo test --no-run "${optimized[@]}"; then rounds "$seconds" trials; else status=1; fi

if [ -f fuzz/Cargo.toml ]; then
  cargo fuzz --version || cargo install cargo-fuzz --locked || exit 1
  cargo fuzz build "${fuzz_flags[@]}" || exit 1
  mapfile -t targets < <(cargo fuzz list)
  for target in "${targets[@]}"; do
    rounds $(((seconds - 1) / ${#targets[@]} + 1)) fuzz "$target"
  done
fi
exit "$status"
