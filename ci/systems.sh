# Checks of `tribunal test` that need published packages and real servers.

# Runs the program $1 of tests/antithesis so that each kind of assertion fails once. $2 has further
# keys of the file.
try_sdk() {
  local mode status
  for mode in none:0 always:1 unreachable:1 sometimes:2 reachable:2; do
    cat >sdk.toml <<END
$2
machines.server = { run = "$1 server", ready = "setup_complete" }
workload = { run = "$1 ${mode%:*}", clients = 1 }
END
    status=0
    tribunal test sdk.toml --seeds 2 --faults none --no-shrink >"$work/output" || status=$?
    head -n 1 "$work/output"
    [ "$status" = "${mode#*:}" ] || fail "$1 ${mode%:*}: exit code $status"
    [ "$status" = 0 ] || head -n 1 "$work/output" | grep -qw "${mode%:*}"
  done
}

# Usage: ci/check systems [CASES]
# Tests the Antithesis SDKs for Python and Rust, and the example with Redis and PostgreSQL. Its
# corrected workers run this many cases, by default 100.
check_systems() {
  provision apt-get install python3-venv redis-server postgresql
  need python3 redis-server /usr/lib/postgresql
  cargo build --bin tribunal --locked
  install -D "$target/debug/tribunal" "$work/bin/tribunal"
  PATH=$work/bin:$PATH

  enter_copy tests/antithesis
  cargo build
  install -D "$CARGO_TARGET_DIR/debug/asserts" bin/asserts
  try_sdk asserts 'path = ["bin"]'

  cp "$root"/examples/python-workers/*.* .
  python3 -m venv .venv
  .venv/bin/pip install -r requirements.txt
  # Without a catalog, Python does not declare the assertions that it never reaches.
  try_sdk "python \$TRIBUNAL_PROJECT/asserts.py" $'path = [".venv/bin"]\nmarks = ["reachable"]'

  for bug in lock idempotency api; do
    finds tribunal test $bug.toml --repros "$work/repros"
    [ "$(grep -c '^\[\[case\.faults' "$work/repros/$bug-toml"/*.toml)" -le 2 ] ||
      fail "$bug needs more than two faults"
  done
  for fixed in lock-fenced idempotency-atomic api-atomic; do time tribunal test $fixed.toml --seeds "${1:-100}"; done
}

# Runs five cases of the recipe $1 in the campaign $2, with $3 jobs, and sets $seconds. They must
# hold, without the assumption that a call fails. The report is in $work/$3.
recipe_holds() {
  seconds=$(cost "$target/debug/tribunal" test "examples/recipes/$1.toml" --seeds 5 --no-shrink \
    --campaign "$2" --jobs "$3" --repros "$work/repros" --out "$work/$3") || return
  report "$work/$3" '.verdict == "holds" and .evidence.assumed == []' >/dev/null ||
    { cat "$work/output" && return 1; }
}

# The first campaign of the recipe $1 that has both crashes and partitions repeats its digest.
recipe_repeats() {
  local campaign seconds digest
  for campaign in 1 2 3 4 5; do
    recipe_holds "$1" $campaign 2 || return
    report "$work/2" '.faults | .crash.effective > 0 and .cut.effective > 0' >/dev/null || continue
    recipe_holds "$1" $campaign 1 || return
    digest=$(report "$work/1" .digest)
    [ "$digest" = "$(report "$work/2" .digest)" ] || { echo "$1: the digests differ" && return 1; }
    printf '%-16s campaign %s holds twice with the digest %s, in %.2f CPU seconds per case\n' \
      "$1" $campaign "$digest" "$(jq -n "$seconds / 5")"
    return
  done
  echo "$1: crashes or partitions have no effect" && return 1
}

# Usage: ci/check recipes [NAME]...
# Tests the files of examples/recipes. `--install` gets their programs, some with `micromamba`.
check_recipes() {
  local name broken=()
  # shellcheck source=/dev/null
  source ci/programs.sh
  if [ $# = 0 ]; then
    # shellcheck disable=SC2046 # The names have no spaces.
    set -- $(basename --suffix .toml examples/recipes/*.toml | grep -vxE 'minio|mongodb|rabbitmq')
    skip_part 'minio, mongodb and rabbitmq are known to fail'
  fi
  provision apt-get install jq python3-pip python3-venv
  provision examples/recipes/install.sh "$@"
  need jq
  cargo build --bin tribunal --locked
  for name; do
    [ -f "examples/recipes/$name.toml" ] || fail "no recipe is named '$name'" 64
    if ! examples/recipes/install.sh --check "$name"; then
      skip_part "$name is not installed"
    elif ! recipe_repeats "$name"; then
      broken+=("$name")
    fi
  done
  [ ${#broken[@]} = 0 ] || fail "these recipes fail: ${broken[*]}"
}
