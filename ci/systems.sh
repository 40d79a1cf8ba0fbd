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
