#!/usr/bin/env bash
# Tests `machine.run` with Debian's Redis and etcd, and with the example that uses Redis. It also
# compares the cost of a program with that of a closure. The gate has only the tokio binary's trials.
#
#   ci/programs.sh [--install]
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
export CI="${CI:-true}"
export CARGO_INCREMENTAL="${CARGO_INCREMENTAL:-0}"

# Servers that these packages start are not touched. The etcd client needs the protobuf packages.
if [ "${1:-}" = --install ]; then
  sudo apt-get update
  sudo apt-get install --yes --no-install-recommends \
    redis-server etcd-server jq protobuf-compiler libprotobuf-dev
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cargo test --package programs --features servers --locked --no-run --message-format json \
  --config profile.dev.package.kernel.opt-level=1 >"$work/build"

# Runs a command of the command line on the trial $1, given as FILE::NAME.
tribunal() (
  binary=$(jq -r --arg it "${1%%::*}" \
    'select(.target.kind == ["test"] and .target.name == $it).executable' "$work/build")
  # shellcheck disable=SC2016 # a variable of jq
  call=$(jq -cn '{words: ["tribunal", $ARGS.positional[]], here: "."}' --args -- "${@:2}")
  cd tests/programs
  # It answers where its input comes from.
  TRIBUNAL_ROLE=command TRIBUNAL_ARGUMENTS=$call "$binary" "${1#*::}" --exact 0>&1 >/dev/null
)

explore() { tribunal "$1" explore "$1" --engine service --repros "$work/repros/$1" "${@:2}"; }

# Two campaigns of the trial $1, with $2 cases each, hold and have one digest. They run at the same
# time, and with different numbers of threads.
holds_and_repeats() {
  explore "$1" --seeds "$2" --jobs 1 --out "$work/one" >/dev/null &
  explore "$1" --seeds "$2" --jobs 3 --out "$work/other" >/dev/null
  wait $!
  [ "$(jq -r 'select(.kind == "report").digest | strings' "$work/one" "$work/other" | uniq -c |
    awk '{ print $1 }')" = 2 ]
  echo "$1: $2 cases hold, with the same digest twice"
}

# The trial $1 is violated, and its shrunk case replays exactly, ten times.
breaks_and_replays() {
  local status saved
  explore "$1" --seeds 500 --first --out "$work/found" >/dev/null || [ $? = 1 ]
  saved=$(jq -r 'select(.kind == "repro").saved' "$work/found")
  grep -q '^signature = "linearizab' "$saved"
  for _ in $(seq 10); do
    status=0
    tribunal "$1" replay "$saved" >"$work/story" || status=$?
    [ $status = 1 ]
    grep -q '^  digest .*, as saved$' "$work/story"
  done
  echo "$1: shrunk to $(grep -c '^\[\[case\.calls' "$saved") operations and" \
    "$(grep -c '^\[\[case\.faults' "$saved") faults, and replayed ten times"
}

# Prints the CPU seconds of a campaign, with those of its descendants.
cost() {
  local TIMEFORMAT='%U %S'
  { time explore "$1" --seeds 300 --jobs 1 >/dev/null 2>&1; } 2>&1 | awk '{ print $1 + $2 }'
}

holds_and_repeats tickets::a_durable_counter_holds_under_every_fault 100
holds_and_repeats servers::redis_lock_with_a_replica 100
holds_and_repeats servers::etcd_linearizable 20
explore servers::redis_always --seeds 2000
explore servers::redis_always_with_crashes --seeds 500
explore servers::etcd_linearizable --seeds 100
breaks_and_replays servers::redis_everysec
breaks_and_replays servers::redis_lock_fail_over
breaks_and_replays servers::etcd_serializable_reads
for _ in 1 2 3; do
  echo "CPU seconds for 300 cases: closure $(cost tickets::as_a_closure), program $(cost tickets::as_a_program)"
done

cargo clippy --package programs --features servers --all-targets --locked -- -D warnings
(cd examples/redis-payments && cargo test && cargo test fencing -- --nocapture)
