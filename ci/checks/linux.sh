# Checks of the simulated kernel, against real Linux and with real programs.

# Usage: ci/check tokio [CHECKOUT], to test another checkout of Tribunal
# Runs tokio's own tests of files, sockets and the multi-thread runtime, on Linux and inside a trial,
# and fails if one passes only on Linux. They come from the published crate, and use only loopback.
check_tokio() {
  enter_copy tests/conformance/tokio "$(realpath "${1:-.}")"
  CARGO_PROFILE_DEV_DEBUG=false python3 -B run.py
}

# Prints the result of the test $2 of the program $1. Linux must pass it.
nix_result() {
  local command=("./$1" --exact "$2" --nocapture) output status=0
  if ! output=$(timeout 60 "${as_user[@]}" "${command[@]}" 2>&1) || [[ $output != *" 1 passed"* ]]; then
    echo "fails on Linux"
    return
  fi
  output=$("$run" "${command[@]}" 2>&1) || status=$?
  if [ $status = 0 ] && [[ $output = *" 1 passed"* ]]; then
    echo pass
  elif [ $status = 125 ] && [[ $output = *"error: not simulated: "* ]]; then
    sed -n 's/^error: not simulated: /unknown: /p' <<<"$output"
  else
    echo differs
  fi
}

# Runs the tests of the crate `nix` on Linux and as simulated programs, and fails if a result is not
# the one in tests/conformance/syscalls/expected.tsv. Only the tests in that file run: they need no privileges,
# and use only local files and loopback. Then tests/conformance/syscalls/cpython.py does the same for CPython.
check_syscalls() {
  provision apt-get install jq iproute2
  # The recorded results are those of Debian 12's Python.
  if apt-cache show libpython3.11-testsuite &>/dev/null; then
    provision apt-get install libpython3.11-testsuite
  fi
  need jq
  export CARGO_TARGET_DIR=$target CARGO_PROFILE_DEV_DEBUG=false
  version=0.31.3
  list=$PWD/tests/conformance/syscalls/expected.tsv
  run=$target/debug/examples/run

  cargo build --package kernel --example run --locked
  cd "$work"
  cargo new --quiet --vcs none fetch
  cargo add --quiet --manifest-path fetch/Cargo.toml "nix@=$version"
  manifest=$(cargo metadata --format-version 1 --manifest-path fetch/Cargo.toml |
    jq -r '.packages[] | select(.name == "nix").manifest_path')
  cp -r "$(dirname "$manifest")" nix
  cargo test --manifest-path nix/Cargo.toml --target-dir "$target/nix" --locked \
    --all-features --test test --test test-prctl --no-run --message-format json |
    jq -r '.executable | strings' | xargs cp -t .
  mv test_prctl-* prctl
  mv test-* test

  # The simulated user has no privileges, so the real one must have none either.
  as_user=()
  if [ "$(id -u)" = 0 ]; then
    as_user=(setpriv --reuid 65534 --regid 65534 --clear-groups)
    chmod 755 .
  fi

  grep -v '^#' "$list" | cut -f 1-3 >expected
  while IFS=$'\t' read -r program name _; do
    printf '%s\t%s\t%s\n' "$program" "$name" "$(nix_result "$program" "$name" </dev/null)"
  done <expected >actual
  cut -f 3 actual | cut -d : -f 1 | sort | uniq -c
  diff expected actual

  if [ -e /usr/lib/python3.11/test/test_os.py ]; then
    python3 -B "$root/tests/conformance/syscalls/cpython.py" --run "$run" --cache "$work/cpython"
  else
    skip_part "CPython's tests need libpython3.11-testsuite"
  fi
}

# Runs small services, correct and broken, on the simulated kernel and on the real one.
check_like_linux() {
  local aside=(
    # A spin without system calls cannot be preempted.
    holds_spin_on_an_atomic
    # These need an option, or get a warning.
    holds_caught_panic holds_block_in_place finds_append_outside_the_folder
    # These wait for a race on the real kernel.
    finds_trust_in_thread_order::real finds_check_then_act::real finds_trust_in_task_order::real
  )
  cargo test --workspace --test linux
  enter_copy tests/conformance/like-linux/crates
  CARGO_PROFILE_DEV_DEBUG=false cargo test -- --include-ignored "${aside[@]/#/--skip=}"
}

# Makes an empty image, with nothing left for the kernel to initialize later, and mounts it once.
make_image() {
  local image=$work/$1.empty options=()
  [ "$1" != ext4 ] || options=(-b 4096 -E 'lazy_itable_init=0,lazy_journal_init=0')
  truncate -s 320M "$image" && "mkfs.$1" -q "${options[@]}" "$image" >/dev/null &&
    mount -t "$1" -o loop "$image" "$disk" && umount "$disk" && fallocate --dig-holes "$image"
}

# An image holds all that the kernel has sent to the disk, and nothing of its caches. So a copy that
# is taken while it is mounted is what a power cut would leave.
# Usage: cut_power FILE_SYSTEM EXPERIMENT
cut_power() {
  cp --sparse=always "$work/$1.empty" "$work/live"
  mount -t "$1" -o loop "$work/live" "$disk"
  (cd "$disk" && "$work/experiments" run "$2" "$(findmnt -no SOURCE "$disk")")
  cp --sparse=always "$work/live" "$work/cut"
  umount "$disk"
  mount -t "$1" -o loop "$work/cut" "$disk"
  (cd "$disk" && "$work/experiments" look)
  umount "$disk"
  rm "$work/live" "$work/cut"
}

# Usage: ci/check power-cut [--record]
# Cuts the power of ext4, XFS and Btrfs, and compares what they keep with the recorded observations,
# against which `cargo test -p kernel` checks the simulated disk. `--record` rewrites them instead.
# ROUNDS sets how often each experiment runs (default: 1).
check_power_cut() {
  [[ $# = 0 || $* = --record ]] || fail 'usage: ci/check power-cut [--record]' 64
  [[ ${ROUNDS:=1} =~ ^[1-9][0-9]*$ ]] || fail 'ROUNDS: expected a positive number' 64
  [ "$(id -u)" = 0 ] || skip 'loop mounts need root'
  provision apt-get install e2fsprogs xfsprogs btrfs-progs
  need cc
  cd crates/linux/kernel/tests/power-cut
  observed=$PWD/observed.tsv disk=$work/mount PATH=$PATH:/usr/sbin:/sbin

  # Unmounting also detaches the loop device.
  trap '{ ! mountpoint -q "$disk" || umount "$disk"; } && rm -rf --one-file-system "$work"' EXIT
  trap 'exit 130' INT TERM
  mkdir "$disk"
  cc -O1 -Wall -Werror -o "$work/experiments" experiments.c

  usable=() unusable=()
  for system in ext4 xfs btrfs; do
    if make_image "$system"; then usable+=("$system"); else unusable+=("$system"); fi
  done
  missing="cannot make or mount ${unusable[*]} (install e2fsprogs, xfsprogs and btrfs-progs; most"
  missing+=' containers allow no loop mounts)'
  [ ${#usable[@]} -gt 0 ] || skip "$missing"

  for name in $("$work/experiments" list); do
    for system in "${usable[@]}"; do
      for _ in $(seq "$ROUNDS"); do
        printf '%s\t%s\t' "$name" "$system"
        cut_power "$system" "$name"
      done
    done
  done >"$work/all"
  awk '!seen[$0]++' "$work/all" >"$work/seen"

  if [ $# = 0 ]; then
    grep -E "\s($(IFS='|' && echo "${usable[*]}"))\s" "$observed" | diff - "$work/seen" ||
      fail "Linux $(uname -r) (>) differs from $observed (<)"
    echo "$(wc -l <"$work/seen") observations agree, on ${usable[*]}"
  fi
  [ ${#unusable[@]} = 0 ] || skip "$missing"
  [ $# = 0 ] || cp "$work/seen" "$observed"
}
