#!/usr/bin/env bash
# Measures the default search against random cases, in CPU time to the first failure. A campaign
# gets 20 CPU seconds, and a miss counts as that. A half takes up to half an hour on two cores.
# Usage: ci/search.sh [tuning | unseen | caspaxos | gallery] [CAMPAIGNS]
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
target=${CARGO_TARGET_DIR:-$PWD/target}/packages
unset CARGO_TARGET_DIR
subjects=${1:-tuning} campaigns=${2:-10} limit=20

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# Builds a copy of the package $1, and keeps its program $2 as $3. Further arguments go to cargo.
build() {
  mkdir -p "$work/package"
  cp -r --no-preserve=mode "$1/." Cargo.lock "$work/package"
  find "$work/package" -name Cargo.toml -exec \
    sed -i -E "s|\"[./a-z]*/crates/tribunal\"|\"$PWD/crates/tribunal\"|" {} +
  CARGO_PROFILE_DEV_DEBUG=false cargo build --quiet --target-dir "$target" \
    --manifest-path "$work/package/Cargo.toml" "${@:4}"
  cp "$target/debug/$2" "$work/$3"
}

# Lists the bugs as lines of a label, a program and a scenario.
case $subjects in
  tuning | unseen)
    build tests/search subjects subjects
    for protocol in tests/search/"$subjects"/repros/*; do
      (cd "$work" && ./subjects explore "${protocol##*/}" --seeds 20000 >holds) ||
        { cat "$work/holds" >&2 && exit 1; }
    done
    for folder in tests/search/"$subjects"/repros/*/*; do
      scenario=$(sed -n 's/^scenario = "\(.*\)"$/\1/p' "$(find "$folder" -name '*.toml' | head -1)")
      echo "$scenario subjects $scenario"
    done >"$work/bugs"
    ;;
  caspaxos)
    for bug in stale-promise accept-is-no-promise; do
      build "${TRIBUNAL_SHARED:-../shared}/adopter/caspaxos" caspaxos "$bug" --features "$bug"
      echo "$bug $bug caspaxos" >>"$work/bugs"
    done
    ;;
  gallery)
    # The bugs whose campaigns need at least 8,000 cases. `ci/crates.sh` builds their packages.
    while read -r package scenario; do
      ci/crates.sh --replay "$package" >&2 </dev/null
      program=$(cd "examples/crates/$package" &&
        cargo build --quiet --message-format json | jq -r '.executable // empty')
      cp "$program" "$work/$package"
      echo "$package $package $scenario"
    done < <(awk -F '\t' '/^[^#]/ && $3 >= 8000 && $4 !~ /^holds/ { print $1, $2 }' \
      examples/crates/gallery.tsv) >"$work/bugs"
    ;;
  *) echo "no subjects \"$subjects\": expected tuning, unseen, caspaxos or gallery" >&2 && exit 64 ;;
esac

# Runs one campaign, and prints its label, its strategy, whether it failed, and its CPU time.
campaign() {
  local label=$1 program=$2 scenario=$3 strategy=$4 number=$5 TIMEFORMAT='%U %S' times status
  local log=$label.$strategy.$number
  local command=("./$program" explore "$scenario" --strategy "$strategy" --campaign "$number"
    --seeds 100000000 --first --no-shrink --jobs 1 --json)
  { time prlimit --cpu="$limit" "${command[@]}" >"$log" 2>&1; } 2>"$log.time"
  status=$? times=$(grep -E '^[0-9.]+ ' "$log.time")
  if grep -q '"kind":"repro"' "$log"; then
    echo "$label $strategy 1 $times"
  elif [ "$status" = 137 ]; then # killed at the limit
    echo "$label $strategy 0 $limit 0"
  else
    cat "$log" >&2
    return 255
  fi
}
export -f campaign
export limit

# The two strategies alternate, so that both see the same machine.
cd "$work"
while read -r bug; do
  for number in $(seq "$campaigns"); do
    printf '%s %s %s\n' "$bug" random "$number" "$bug" portfolio "$number"
  done
done <bugs | xargs -L1 -P "$(nproc)" bash -c 'campaign "$@"' campaign | tee results >&2

awk -v n="$campaigns" '
  !($1 in seen) { seen[$1]; bugs[++count] = $1 }
  { found[$1, $2] += $3; time[$1, $2] += log($4 + $5 + 0.001) / n }
  END {
    printf "%-38s %15s %15s %9s\n", "bug", "random", "default", "speed-up"
    for (i = 1; i <= count; i++) {
      bug = bugs[i]; random = time[bug, "random"]; own = time[bug, "portfolio"]
      printf "%-38s %2d/%d %7.2f s %2d/%d %7.2f s %9.2f\n", bug, found[bug, "random"], n,
        exp(random), found[bug, "portfolio"], n, exp(own), exp(random - own)
      sum += random - own
    }
    printf "geometric mean of the speed-ups: %.2f\n", exp(sum / count)
  }' results
