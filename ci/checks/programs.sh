# Real servers as unmodified programs.

# Builds the command line and the trials.
build_trials() {
  # Servers that these packages start are not touched. The etcd client needs the protobuf packages.
  provision apt-get install jq protobuf-compiler libprotobuf-dev "$@"
  need jq protoc
  cargo build --bin tribunal --locked
  # The command line builds a package's tests without features, so its `cargo` has to add them.
  mkdir "$work/bin"
  printf '#!/bin/bash\nexec %q "$@" --features servers --locked\n' "$(type -P cargo)" \
    >"$work/bin/cargo"
  chmod +x "$work/bin/cargo"
  (cd tests/systems/programs && CARGO_TARGET_DIR=$target "$work/bin/cargo" test --no-run)
}

# Runs the command line in the trials' package.
tribunal() (
  cd tests/systems/programs
  CARGO_TARGET_DIR=$target PATH=$work/bin:$PATH "$target/debug/tribunal" "$@"
)

# Searches the trial $1, given as FILE::NAME.
explore() { tribunal explore "$1" --repros "$work/repros/$1" "${@:2}"; }

# Applies the filter $2 to the report in the JSON lines $1. Fails if the result is false or null.
report() { jq -ern "first(inputs | select(.kind == \"report\")) | $2" "$1"; }

# Whether the report in $1 has a violation whose signature starts with the parts $2.
has_signature() { [[ "$(report "$1" .signature) / " == "$2 / "* ]]; }

# Two campaigns of the trial $1, with $2 cases each, hold and have one digest. They run at the same
# time, and with different numbers of threads.
holds_and_repeats() {
  local seconds
  explore "$1" --seeds "$2" --no-shrink --jobs 1 --out "$work/one" >/dev/null &
  seconds=$(cost explore "$1" --seeds "$2" --no-shrink --jobs 3 --out "$work/other")
  cat "$work/output"
  wait $!
  [ "$(report "$work/one" .digest)" = "$(report "$work/other" .digest)" ] ||
    fail "$1: two campaigns have different digests"
  echo "$1: $2 cases hold in $seconds CPU seconds, with the same digest twice;" \
    "$(report "$work/one" '.evidence | "\(.unchecked) unchecked, \(.ignored) of them ignored"')"
}

# The trial $1 finds the failure that its `expected` names, or else the signature $2. That failure
# repeats exactly, ten times or else REPLAYS.
breaks_and_replays() {
  local saved seed digest size
  explore "$1" --seeds 500 --first --out "$work/found" >"$work/output" || [ $? = 1 ] ||
    fail "$(<"$work/output")"
  if [ $# = 1 ]; then report "$work/found" .expected >/dev/null; else
    has_signature "$work/found" "$2"
  fi || fail "$1 has not found its failure: $(<"$work/output")"
  IFS='|' read -r saved seed digest size < <(jq -r 'select(.kind == "repro") |
    "\(.saved // "")|\(.seed)|\(.digest)|\(.operations) operations and \(.faults) faults"' \
    "$work/found")
  for _ in $(seq "${REPLAYS:-10}"); do
    if [ -n "$saved" ]; then
      finds tribunal replay "$saved" >"$work/story"
      grep -q '^  digest .*, as saved$' "$work/story"
    else
      # A test does not save the failure that it expects, so only the original case can run again.
      finds explore "$1" --seed "$seed" --out "$work/again" >/dev/null
      [ "$(report "$work/again" '.findings[0].digest')" = "$digest" ]
    fi
  done
  echo "$1: $(report "$work/found" .signature), shrunk to $size, and repeated ${REPLAYS:-10} times"
}

# With only the kind of fault $2, that has an effect in at least 18 of 20 cases of the trial $1.
takes_effect() {
  explore "$1" --seeds 20 --faults "$2" --out "$work/effects"
  report "$work/effects" ".faults.$2.effective >= 18" >/dev/null || fail "$2 rarely has an effect"
}

# Runs a command with its output in $work/output, and prints its CPU seconds, with those of its
# descendants. The command may find a violation.
cost() (
  export -f explore tribunal
  export work target
  python3 "$root/ci/cpu.py" "$work/output" bash -c '"$@"' - "$@" || [ $? = 1 ] ||
    fail "$(<"$work/output")"
)

# Tests `machine.run` with Debian's Redis and etcd, and with the example that uses Redis. It also
# compares the cost of a program with that of a closure.
check_programs() {
  build_trials redis-server etcd-server
  need redis-server etcd

  holds_and_repeats tickets::a_durable_counter_holds_under_every_fault 100
  holds_and_repeats servers::redis_lock_with_a_replica 100
  holds_and_repeats servers::etcd_linearizable 20
  explore servers::redis_always --seeds 2000
  explore servers::redis_always_with_crashes --seeds 500
  explore servers::etcd_linearizable --seeds 100
  takes_effect servers::redis_always_with_crashes crash
  for kind in power_loss pause cut delay slow_sync; do takes_effect servers::redis_always $kind; done
  breaks_and_replays servers::redis_everysec
  breaks_and_replays servers::redis_lock_fail_over
  breaks_and_replays servers::etcd_serializable_reads
  for _ in 1 2 3; do
    for form in closure program; do
      seconds=$(cost explore tickets::as_a_$form --seeds 300 --jobs 1 --out "$work/cost")
      report "$work/cost" '.verdict == "holds"' >/dev/null || fail "$(<"$work/output")"
      echo "300 cases as a $form: $seconds CPU seconds"
    done
  done

  cargo clippy --package programs --features servers --all-targets --locked -- -D warnings
  (cd examples/services/redis-payments && cargo test && cargo test fencing -- --nocapture)
}

# Usage: ci/check stack [postgres | durability | zookeeper | others | example]...
# Tests PostgreSQL, ZooKeeper, memcached, nginx and MariaDB from Debian's packages under all faults.
check_stack() {
  build_trials postgresql zookeeper libslf4j-java memcached nginx-light mariadb-server
  need /usr/lib/postgresql /usr/share/java/zookeeper.jar java memcached /usr/sbin/{nginx,mariadbd}
  [ $# != 0 ] || set -- postgres durability zookeeper others example
  for part; do
    case $part in
      postgres)
        holds_and_repeats stack::postgres::all_faults 100
        holds_and_repeats stack::postgres::with_a_standby 100
        ;;
      durability)
        explore stack::postgres::commits_survive --seeds 1000
        breaks_and_replays stack::postgres::asynchronous_commits_are_lost
        ;;
      zookeeper)
        holds_and_repeats servers::zookeeper_fenced_lock 20
        breaks_and_replays servers::zookeeper_plain_lock
        ;;
      others) for it in memcached nginx mariadb; do holds_and_repeats stack::others::$it 20; done ;;
      example) (
        enter_copy examples/services/postgres-transfers
        cargo test -- --skip without_recovery --nocapture
        cargo test without_recovery -- --nocapture
      ) ;;
      *) fail "no part is named '$part'" 64 ;;
    esac
  done
}

# Prints the directory with the programs of a conda-forge release, given as PACKAGE=VERSION.
# `debian` stands for the installed one.
release() {
  local prefix=${TRIBUNAL_RELEASES:-$target/releases}/${1/=/-}
  [ "$1" != debian ] || prefix=/usr
  [ -d "$prefix/bin" ] || micromamba create --quiet --yes -p "$prefix" -c conda-forge "$1" >&2
  echo "$prefix/bin"
}

# The trial $1 fails with the signature $2 on the release $3, in all but a tenth of the campaigns.
# No campaign finds another failure. On the release $4, it holds for ten times as many cases as the
# median campaign needed.
known_bug() {
  local trial=$1 number seconds cases result
  SERVER_BIN=$(release "$3")
  export SERVER_BIN
  : >"$work/campaigns"
  for number in $(seq "$campaigns"); do
    seconds=$(cost explore "$trial" --seeds "$limit" --campaign "$number" --first --no-shrink \
      --jobs 1 --out "$work/found")
    if has_signature "$work/found" "$2"; then
      result=found
    elif report "$work/found" '.verdict == "holds"' >/dev/null; then
      result=missed
    else
      fail "campaign $number has found another failure than '$2': $(<"$work/output")"
    fi
    echo "$(report "$work/found" .cases) $seconds $result" | tee -a "$work/campaigns"
  done
  cases=$(cut -d ' ' -f 1 "$work/campaigns" | sort -n | sed -n "$((campaigns / 2 + 1))p")
  seconds=$(cut -d ' ' -f 2 "$work/campaigns" | sort -n | sed -n "$((campaigns / 2 + 1))p")
  echo "$trial on $3: found in $(grep -c found "$work/campaigns") of $campaigns campaigns," \
    "after a median of $cases cases and $seconds CPU seconds"
  [ "$(grep -c missed "$work/campaigns")" -le $((campaigns / 10)) ]
  rm -rf "$work/repros/$trial"
  breaks_and_replays "$trial" "$2"
  SERVER_BIN=$(release "$4")
  explore "$trial" --seeds $((cases < 5 ? 50 : 10 * cases))
}

# Usage: ci/check known-bugs [CAMPAIGNS] [redis | etcd | isolation | fsync | index]...
# Finds published bugs in the releases that have them. Those come from conda-forge, with
# `micromamba`, and are kept in TRIBUNAL_RELEASES, which must not be a temporary directory.
check_known_bugs() {
  build_trials etcd-server
  need micromamba etcd
  campaigns=${1:-10} limit=300
  [ $# -gt 1 ] || set -- "$campaigns" redis etcd isolation fsync index
  for bug in "${@:2}"; do
    case $bug in
      redis) known_bug stack::others::redis_snapshots 'inserts / lost' redis-server=7.0.{0,4} ;;
      etcd) known_bug servers::etcd_alone linearizable etcd=3.4.16 debian ;;
      isolation) known_bug stack::postgres::serializable 'isolation / G2-item' postgresql={12.3,13.2} ;;
      fsync) known_bug stack::postgres::failed_syncs 'inserts / lost' postgresql={10.6,11.3} ;;
      index) known_bug stack::postgres::concurrent_index index postgresql=14.{3,5} ;;
      *) fail "no bug is named '$bug'" 64 ;;
    esac
  done
}
