#!/usr/bin/env bash
# Compares HEAD with an earlier commit, in CPU seconds of one paired run: the release build, a
# user's first test, and a fixed number of random cases. Usage: ci/compare.sh COMMIT
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
unset CARGO_TARGET_DIR CI
for side in "old:$1" new:HEAD; do
  git clone --quiet --no-checkout . "$work/${side%%:*}"
  git -C "$work/${side%%:*}" checkout --quiet "$(git rev-parse "${side#*:}")"
  (cd "$work/${side%%:*}" && cargo fetch --quiet)
done

# Runs a command in both clones at the same time, so that both see the same machine.
pair() {
  local name=$1 side pids=()
  shift
  for side in old new; do
    (
      cd "$work/$side"
      TIMEFORMAT='%U %S'
      { time "$@" >"../$side.log" 2>&1; } 2>"../$side.time" || { tail "../$side.log" && false; }
    ) &
    pids+=($!)
  done
  wait "${pids[0]}"
  wait "${pids[1]}"
  paste "$work/old.time" "$work/new.time" | awk -v name="$name" \
    '{ old = $1 + $2; new = $3 + $4; printf "%-28s %8.1f %8.1f %7.2f\n", name, old, new, new / old }'
}
first_test() {
  target/release/tribunal init ../"first-${PWD##*/}"
  cp Cargo.lock ../"first-${PWD##*/}"
  (cd ../"first-${PWD##*/}" && cargo test)
}

printf '%-28s %8s %8s %7s\n' 'CPU seconds' "$1" HEAD ratio
pair 'cargo build --release' cargo build --release
pair 'first test' first_test
# The correct scenarios of the earlier commit. One case each is too few for a verdict.
scenarios=$(cd "$work/old" && { target/release/tribunal explore --seeds 1 --json || true; } |
  jq -r 'select(.kind == "report" and (.scenario | startswith("naive::") | not)).scenario')
for scenario in $scenarios; do
  pair "$scenario" target/release/tribunal explore "$scenario" --strategy random --seeds 3000 --jobs 1
done | awk '{ print; sum += log($4) } END { printf "%-46s %7.2f\n", "geometric mean", exp(sum / NR) }'
