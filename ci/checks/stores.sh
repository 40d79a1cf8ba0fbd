# Checks the published storage engines of examples/stores.

# Runs by_hand on $directory, and prints its output and status. Status 124 is a hang.
# Usage: start STORE KEYS [ARGUMENTS OF strace]
start() {
  local status=0 keys tracer=()
  read -ra keys <<<"$2"
  [ $# -le 2 ] || tracer=(strace -f -o /dev/null "${@:3}")
  "${tracer[@]}" timeout --foreground 10 "$programs/by_hand" "$1" "$directory" "${keys[@]}" 2>&1 ||
    status=$?
  echo "status $status"
}

# Commits keys with a fault, and starts the store again. An existing store holds key 0.
# Usage: inject STORE new|existing FAULT [KEYS]
inject() {
  directory=$(mktemp -d -p "$work")
  [ "$2" = new ] || start "$1" 0 >/dev/null
  start "$1" "${4:-1 2 3}" -e "inject=$3"
  echo 'next start:'
  start "$1" ''
}

# Kills redb at the first sync after its file grows, and undoes the growth, as a power loss may.
lose_growth() {
  local nth length
  for nth in {1..20}; do
    directory=$(mktemp -d -p "$work")
    start redb 0 >/dev/null
    length=$(stat -c %s "$directory/db")
    start redb '1 2 3 4 5' -e "inject=fdatasync:signal=KILL:when=$nth" >/dev/null
    if [ "$(stat -c %s "$directory/db")" -gt "$length" ]; then
      truncate -s "$length" "$directory/db"
      start redb ''
      return
    fi
  done
}

# Kills fjall at the sync of a batch, and zeroes one page in the middle of that unsynced append.
lose_appended_page() {
  local nth journal length
  for nth in {1..20}; do
    directory=$(mktemp -d -p "$work")
    start fjall 0 >/dev/null
    # Recovery cuts off the journal's preallocated end.
    start fjall '' >/dev/null
    journal=$(echo "$directory"/db/*.jnl)
    length=$(stat -c %s "$journal")
    start fjall 1 -e "inject=fsync:signal=KILL:when=$nth" >"$work/out"
    if [ "$(stat -c %s "$journal")" -gt "$length" ] && ! grep -q 'commit 1' "$work/out"; then
      dd if=/dev/zero of="$journal" bs=4096 seek=$((length / 4096 + 1)) count=1 conv=notrunc
      start fjall ''
      return
    fi
  done
}

# Usage: expect REGEX COMMAND...
expect() {
  local output
  output=$("${@:2}" 2>&1 | tr '\n' ' ') || true
  [[ $output =~ $1 ]] || fail "${*:2}: expected '$1' in: $output"
  echo "repeated without Tribunal: ${*:2}"
}

repeat_pinned() {
  expect 'next start: .*AlreadyExists' inject fjall new fsync:signal=KILL:when=1
  expect 'commit 2: Err\(Poisoned' inject fjall existing write:error=ENOSPC:when=3
  expect 'JournalRecovery' lose_appended_page
  expect 'next start: .*Did not find meta page' inject jammdb new write:signal=KILL:when=1
  expect 'next start: .*INVALID PAGE TYPE' inject jammdb existing fsync:error=EIO:when=1 '1 0'
  expect 'commit 4 .*no entry found for key' "$programs/deletion" "$(mktemp -d -p "$work")"
  expect 'next start: .*magic code' inject okaywal new write:signal=KILL:when=1
  expect 'next start: .*crc check failed' inject okaywal existing write:signal=KILL:when=3
  expect 'commit 1: Err.*status 124 next' inject okaywal existing fdatasync:error=EIO:when=1
  expect 'next start: .*UnexpectedEof' inject persy new pwrite64:signal=KILL:when=2
  expect 'next start: .*marked as free' inject persy existing pwrite64:signal=KILL:when=2
  expect 'commit 1: Err.*status 124 next' inject persy existing fsync,fdatasync:error=EIO:when=4
  expect 'next start: .*magic number' inject redb new pwrite64:signal=KILL:when=1
  expect 'holds \[0.*status 0' lose_growth
  expect 'next start: .*Corruption' inject sled existing write:signal=KILL:when=2
  # All three flushes return before the first sync.
  expect 'commit 3: Ok.*status 137' inject sled new fsync,fdatasync:signal=KILL:when=1
  expect 'snapshot is broken.*persy: key.*jammdb: key 0' \
    "$programs/lost_page" "$(mktemp -d -p "$work")"
}

repeat_old() {
  expect 'commit 3: Ok.*next start: holds \[0\] ' inject fjall existing write:error=ENOSPC:when=3
  expect 'assertion failed: storage.raw_file_len' lose_growth
}

# Sweeps the stores, and repeats their bugs without Tribunal.
check_stores() {
  provision apt-get install strace
  need strace
  unset CARGO_INCREMENTAL
  export CI=true RUST_BACKTRACE=0
  enter_copy examples/stores
  programs=$CARGO_TARGET_DIR/debug/examples
  # `cargo test` builds the examples too.
  cargo test
  repeat_pinned
  # A lock file cannot hold two compatible versions of a crate.
  sed -i 's/^fjall = "=.*/fjall = "=3.1.8"/; s/^redb = "=.*/redb = "=4.1.0"/' Cargo.toml
  sed -i 's/^canopydb = "=.*/canopydb = "=0.2.2"/' Cargo.toml
  cargo test --features old -- ::old_
  repeat_old
}
