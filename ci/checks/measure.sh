# Checks that measure the figures of docs/results.md. They fail on a wrong verdict, and `search`,
# `aimed` and `power` also if they find too few bugs. The first two limit each campaign's time, and
# `benchmarks` has targets for the checkers' times, so those three can fail on a slow machine.

# Build and run as a user would.
unset CI CARGO_INCREMENTAL

# Builds a copy of the package $1, and keeps its program $2 as $3. Further arguments go to cargo.
build() (
  enter_copy "$1"
  CARGO_PROFILE_DEV_DEBUG=false cargo build --quiet "${@:4}"
  cp "$CARGO_TARGET_DIR/debug/$2" "$work/$3"
)

# Builds the fuzz target of tests/benchmarks/search as users build theirs, and keeps it as `fuzzer`.
build_fuzzer() (
  cargo fuzz --version >/dev/null 2>&1 || provision cargo install cargo-fuzz --locked
  need cargo-fuzz
  enter_copy tests/benchmarks/search
  cp Cargo.lock fuzz
  cargo fuzz build -O --sanitizer none --no-trace-compares --target-dir "$CARGO_TARGET_DIR"
  cp "$CARGO_TARGET_DIR"/*/release/fuzzer "$work"
)

# Runs one campaign, and prints its label, its strategy, whether it failed, and its CPU time.
campaign() {
  local label=$1 program=$2 scenario=$3 strategy=$4 number=$5 TIMEFORMAT='%U %S' times status
  local log=$label.$strategy.$number
  local command=("./$program" explore "$scenario" --strategy "$strategy" --campaign "$number"
    --seeds 100000000 --first --no-shrink --jobs 1 --json)
  [ "$strategy" != fuzzer ] ||
    command=(env SCENARIO="$scenario" ./fuzzer -seed="$number" -len_control=0 -entropic=0)
  { time prlimit --cpu="$limit" "${command[@]}" >"$log" 2>&1; } 2>"$log.time"
  status=$? times=$(grep -E '^[0-9.]+ ' "$log.time")
  if grep -qE '"kind":"repro"|^VIOLATED' "$log"; then
    echo "$label $strategy 1 $times"
  elif [ "$status" = 137 ]; then # killed at the limit
    echo "$label $strategy 0 $limit 0"
  else
    cat "$log" >&2
    return 255
  fi
}

# Reads the lines of campaigns, and compares two strategies.
# Usage: print_speed_ups BASELINE OWN CAMPAIGNS
print_speed_ups() {
  awk -v old="$1" -v new="$2" -v n="$3" '
    !($1 in seen) { seen[$1]; bugs[++count] = $1 }
    { found[$1, $2] += $3; time[$1, $2] += log($4 + $5 + 0.001) / n }
    END {
      printf "%-38s %15s %15s %9s\n", "bug", old, new, "speed-up"
      for (i = 1; i <= count; i++) {
        bug = bugs[i]; before = time[bug, old]; after = time[bug, new]
        printf "%-38s %2d/%d %7.2f s %2d/%d %7.2f s %9.2f\n", bug, found[bug, old], n,
          exp(before), found[bug, new], n, exp(after), exp(before - after)
        sum += before - after
      }
      printf "geometric mean of the speed-ups: %.2f\n", exp(sum / count)
    }'
}

# Fails unless FOUND is at least PERCENT of ALL. Each floor is the figure in the results, less a
# margin for chance and for slower machines. Usage: require_share PERCENT FOUND ALL WHAT
require_share() {
  ((${3:-0} > 0 && 100 * ${2:-0} >= $1 * ${3:-0})) ||
    fail "${2:-0} of ${3:-0} $4, but the floor is $1 %"
}

# Reads the lines of campaigns, and fails if too few of one strategy found their bug.
# Usage: require_campaigns OWN PERCENT
require_campaigns() {
  local found all
  read -r found all < <(awk -v own="$1" '$2 == own { found += $3; all++ } END { print found, all }')
  require_share "$2" "$found" "$all" 'campaigns found their bug'
}

# Reads the output of `tribunal power`, and fails if the default search found too few bugs.
# Usage: require_bugs PERCENT
require_bugs() {
  local found all
  read -r found all <<<"$(awk '/^portfolio finds [0-9]+ of [0-9]+ bugs/ { print $3, $5 }')"
  require_share "$1" "$found" "$all" 'planted bugs were found'
}

# Usage: ci/check search [tuning | unseen | caspaxos | gallery] [CAMPAIGNS] [MODE] [SECONDS] [BUGS]
# Compares two searches in CPU time to the first failure. The mode `fuzzer` needs `tuning` or `unseen`.
#
#   random  the default search against random cases (the default)
#   fuzzer  a fuzz target against the default search
#
# A campaign gets SECONDS (default: 20), and a miss counts as that. BUGS is a regular expression that
# selects some of the bugs, and turns off the floor. A set takes up to half an hour on two cores.
check_search() {
  need jq prlimit
  unset CARGO_TARGET_DIR
  subjects=${1:-tuning} campaigns=${2:-10} baseline=${3:-random} limit=${4:-20} own=portfolio
  local -A floors=([tuning]=80 [unseen]=50 [caspaxos]=85 [gallery]=70)

  case $baseline:$subjects in
    random:*) ;;
    fuzzer:tuning | fuzzer:unseen) own=fuzzer baseline=portfolio && build_fuzzer ;;
    *) fail "expected random, or fuzzer with tuning or unseen, but got '$baseline'" 64 ;;
  esac

  # Lists the bugs as lines of a label, a program and a scenario.
  case $subjects in
    tuning | unseen)
      build tests/benchmarks/search subjects subjects
      for protocol in tests/benchmarks/search/"$subjects"/repros/*; do
        (cd "$work" && ./subjects explore "${protocol##*/}" --seeds 20000 >holds) ||
          { cat "$work/holds" >&2 && exit 1; }
      done
      for folder in tests/benchmarks/search/"$subjects"/repros/*/*; do
        scenario=$(sed -n 's/^scenario = "\(.*\)"$/\1/p' "$(find "$folder" -name '*.toml' | head -1)")
        echo "$scenario subjects $scenario"
      done >"$work/bugs"
      ;;
    caspaxos)
      for bug in stale-promise accept-is-no-promise; do
        build tests/benchmarks/search/caspaxos caspaxos "$bug" --features "$bug"
        echo "$bug $bug caspaxos" >>"$work/bugs"
      done
      ;;
    gallery)
      # The bugs whose campaigns need at least 8,000 cases. `crates` builds their packages.
      while read -r package scenario; do
        ci/check crates --replay "$package" >&2 </dev/null
        program=$(cd "examples/crates/$package" &&
          cargo build --quiet --message-format json | jq -r '.executable // empty')
        cp "$program" "$work/$package"
        echo "$package $package $scenario"
      done < <(awk -F '\t' '/^[^#]/ && $3 >= 8000 && $4 !~ /^holds/ { print $1, $2 }' \
        examples/crates/gallery.tsv) >"$work/bugs"
      ;;
    *) fail "no subjects '$subjects': expected tuning, unseen, caspaxos or gallery" 64 ;;
  esac

  export -f campaign
  export limit

  # The two strategies alternate, so that both see the same machine.
  cd "$work"
  while read -r bug; do
    for number in $(seq "$campaigns"); do
      printf '%s %s %s\n' "$bug" "$baseline" "$number" "$bug" "$own" "$number"
    done
  done < <(grep -E "${5:-}" bugs) | xargs -L1 -P "$(nproc)" bash -c 'campaign "$@"' campaign | tee results >&2

  print_speed_ups "$baseline" "$own" "$campaigns" <results
  [ -n "${5:-}" ] || require_campaigns "$own" "${floors[$subjects]}" <results
}

# Usage: ci/check aimed [tuning | unseen | PACKAGE]... [--seconds N] [--against COMMIT] [--help]
# Prints the finds per CPU second of each bug in tests/benchmarks/service-search, or in other packages.
# `--help` has the method and the other options. Arguments can select other bugs, so only a run
# without them has a floor, and checks the correct versions.
check_aimed() {
  need python3
  [ $# -gt 0 ] || set -- tuning --floor 30 --correct 5000
  python3 -B ci/tools/find_rates.py --directory "$target/aimed" "$@"
}

# Usage: ci/check power [ARGUMENTS OF tribunal power]
# Counts of cases are the same in every profile, so without arguments this reuses the build of
# `mutants`. `--table crates/catalog/mutants/results.tsv` also times random cases, for that table.
# Arguments can select other bugs and strategies, so only a run without them has a floor.
check_power() {
  export CI=true CARGO_INCREMENTAL=0
  if [ $# = 0 ]; then
    cargo test --features tests/copies --locked --no-run --test cli
    "$target/debug/tribunal" power --strategies portfolio | tee "$work/power"
    require_bugs 97 <"$work/power"
  else
    cargo run --profile campaign --features cli/copies --locked -- power "$@"
  fi
}

check_benchmarks() {
  export HISTORIES=${HISTORIES:-$(realpath -m "${TRIBUNAL_SHARED:-../shared}/histories")}
  [ -d "$HISTORIES/porcupine/jepsen" ] || skip_part "no etcd histories in $HISTORIES"
  step cargo bench -p benches --bench facts
  step cargo bench -p benches --bench speed
  step cargo bench -p benches --bench speed -- curve
  step cargo bench -p check --bench scaling
  step cargo bench -p check --bench scaling -- violated 10000
  step cargo bench -p benches --bench peers
}

# Usage: ci/check simulators [COMMIT]
# Runs one tokio service on Tribunal, turmoil and madsim with equal traffic, and prints the CPU time
# of a case at four sizes. Then does so for an axum service with all defaults, also at COMMIT.
# ROUNDS, by default 3, is the number of times that they take turns.
check_simulators() {
  need jq python3
  enter_copy tests/benchmarks/three-way
  python3 -B compare.py "$root/ci/cpu.py"
  time_defaults "$@"
}

# Prints the CPU time of a case of the axum service. Usage: time_defaults [COMMIT]
time_defaults() {
  local cases=300 side seconds round
  local -A checkouts=([checkout]=$root) programs=() packages=()
  if [ $# -gt 0 ]; then
    checkouts[$1]=$(mktemp -d -p "$work")
    git -C "$root" archive "$1" | tar -x -C "${checkouts[$1]}"
  fi

  for side in "${!checkouts[@]}"; do
    enter_copy tests/benchmarks/axum-store "${checkouts[$side]}"
    packages[$side]=$PWD
    # A newer compiler may deny what an earlier commit does.
    programs[$side]=$(RUSTFLAGS=--cap-lints=allow cargo test --test trial --no-run \
      --message-format=json-render-diagnostics | jq -r '.executable // empty')
  done

  echo 'axum with all defaults | operations per case | CPU ms per case'
  for ((round = 0; round < ${ROUNDS:-3}; round++)); do
    for side in "${!checkouts[@]}"; do
      cd "${packages[$side]}" || return
      seconds=$(CARGO_MANIFEST_DIR=$PWD TRIBUNAL_SEEDS=$cases TRIBUNAL_JOBS=1 TRIBUNAL_CAMPAIGN=1 \
        python3 -B "$root/ci/cpu.py" output "${programs[$side]}" --nocapture) || fail "$(<output)"
      sed -nE 's/^ +tried .* of ([0-9]+) operations.*/\1/p' output |
        awk -v side="$side" -v ms="${seconds}e3" -v cases=$cases \
          '{ printf "%s | %.0f | %.1f\n", side, $1 / cases, ms / cases }'
    done
  done
}

# The service template's failure must shrink to a case with the same digest in both of its profiles.
check_profiles() {
  enter_copy examples/templates/own-service
  local profile
  for profile in nightly dev; do
    CI=true cargo test --profile $profile --test trial an_early -- --nocapture | grep digest > $profile.txt
  done
  diff nightly.txt dev.txt
}

# Searches one small protocol for one bug with both tools, and prints their CPU times.
check_stateright() {
  enter_copy tests/benchmarks/stateright
  cargo run
}

# Runs a command in both clones at the same time, so that both see the same machine.
pair() {
  local name=$1 side pids=()
  shift
  for side in old new; do
    (
      cd "$work/$side"
      python3 "$root/ci/cpu.py" "../$side.log" bash -ec '"$@"' _ "$@" >"../$side.time" ||
        { tail "../$side.log" && false; }
    ) &
    pids+=($!)
  done
  wait "${pids[0]}"
  wait "${pids[1]}"
  paste "$work/old.time" "$work/new.time" |
    awk -v name="$name" '{ printf "%-28s %8.1f %8.1f %7.2f\n", name, $1, $2, $2 / $1 }'
}

# Builds this clone's README test in a new package, whose dependencies are in $work/manifest.
readme_test() {
  local package=../readme-${PWD##*/}
  cargo new --lib --vcs none "$package" && mkdir "$package/tests" && cp Cargo.lock "$package"
  sed "s|\.\./tribunal/|$PWD/|" ../manifest >>"$package/Cargo.toml"
  sed -n '/^...rust$/,/^...$/{/^...$/q;/^...rust$/!p}' README.md >"$package/tests/readme.rs"
  (cd "$package" && cargo test --no-run)
}

# Runs the tour with the command that this clone's README gives. The first releases have none.
readme_tour() {
  local command
  command=$(sed -nE 's/^\$ (cargo run [^#]*tour) .*/\1/p' README.md)
  bash -c "$command"
}

# Compares what a newcomer types in an empty clone, in the README's order and with cargo's defaults.
compare_first_run() {
  {
    pair 'the tour' readme_tour
    pair 'then cargo test: the build' cargo test --no-run
    pair 'then cargo test: the tests' cargo test --no-fail-fast
  } | awk '
    { print; old += $(NF - 2); new += $(NF - 1) }
    END { if (NR == 3) printf "%-28s %8.1f %8.1f %7.2f\n", "together", old, new, new / old }'
}

# Compares the release build from an empty directory, and its speed on random cases.
compare_release() {
  rm -rf "$work"/{old,new}/target/release
  pair 'cargo run --release' cargo run --release -- --version

  # The correct scenarios of the earlier commit. One case each is too few for a verdict.
  scenarios=$(cd "$work/old" && { target/release/tribunal explore --seeds 1 --json 2>/dev/null || true; } |
    jq -r 'select(.kind == "report" and (.scenario | startswith("naive::") | not)).scenario')
  for scenario in $scenarios; do
    pair "$scenario" target/release/tribunal explore "$scenario" --strategy random --seeds 3000 --jobs 1
  done | awk '{ print; sum += log($4) } END { printf "%-46s %7.2f\n", "geometric mean", exp(sum / NR) }'
}

compare_service() {
  # shellcheck source=/dev/null
  source ci/checks/users.sh
  guide_block 'install.md' '[dev-dependencies' >"$work/manifest"
  pair "the README's service test" readme_test
}

# Compares the speed of release builds on a cluster of etcd. Both simulate the same time, so the
# inverse of the ratio is the gain in simulated seconds per CPU second.
compare_cluster() {
  local side
  for side in old new; do
    (cd "$work/$side" && cargo build --quiet --release --bin tribunal)
    cp -r "$root/tests/benchmarks/cluster" "$work/$side"
  done
  pair 'four minutes of etcd' target/release/tribunal test cluster --seeds 4 --jobs 1
}

# Installs the program from this clone's registry, which `compare_install` has made.
install_staged() {
  cargo install --index "file://$PWD.registry/index" --locked --root . tribunal-cli
}

# Compares an install from the packages that a release publishes, and the installed program's speed.
compare_install() {
  # shellcheck source=/dev/null
  source ci/checks/release.sh
  local side
  for side in old new; do
    (cd "$work/$side" && make_registry "$PWD.registry") >&2
  done
  pair 'cargo install' install_staged
  pair 'its search of the catalog' bin/tribunal
}

# Usage: ci/check compare COMMIT [first-run | service | release | install | cluster]...
# Compares HEAD with an earlier commit, in CPU seconds of one paired run. By default it runs all parts:
#
#   first-run  the tour, and then `cargo test`
#   service    the build of the README's service test
#   release    the release build, and a fixed number of random cases
#   install    an install from the staged packages, and its search of the catalog
#   cluster    three members of Debian's etcd, which get a write every ten seconds
check_compare() {
  local usage='usage: ci/check compare COMMIT [first-run | service | release | install | cluster]...'
  local parts=("${@:2}") part
  [ $# -gt 0 ] || fail "$usage" 64
  [ $# -gt 1 ] || parts=(first-run service release install cluster)
  for part in "${parts[@]}"; do
    [[ $part =~ ^(first-run|service|release|install|cluster)$ ]] || fail "$usage" 64
  done

  need jq python3
  if [[ ${parts[*]} == *cluster* ]]; then
    provision apt-get install curl etcd-server
    need curl etcd
  fi
  export -f install_staged readme_test readme_tour
  # An earlier commit may fail on shared inputs that were added since, so neither side reads them.
  unset CARGO_TARGET_DIR TRIBUNAL_SHARED
  export RUSTFLAGS=--cap-lints=allow # a newer compiler may deny what an earlier commit does
  for side in "old:$1" new:HEAD; do
    git clone --quiet --no-checkout . "$work/${side%%:*}"
    git -C "$work/${side%%:*}" checkout --quiet "$(git rev-parse "${side#*:}")"
    (cd "$work/${side%%:*}" && cargo fetch --quiet)
  done

  printf '%-28s %8s %8s %7s\n' 'CPU seconds' "$1" HEAD ratio
  for part in "${parts[@]}"; do "compare_${part//-/_}"; done
}
