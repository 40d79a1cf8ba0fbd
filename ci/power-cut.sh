#!/usr/bin/env bash
# Cuts the power of ext4, XFS and Btrfs, and compares what they keep with the recorded observations,
# against which `cargo test -p kernel` checks the simulated disk. Needs root, for loop mounts.
# Usage: ci/power-cut.sh [--record]
#   --record  rewrites the observations instead
# ROUNDS sets how often each experiment runs (default: 1).
# Exit codes: 0 all agree, 1 a difference or an error, 77 skipped in whole or in part.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/../crates/kernel/tests/power-cut"

observed=$PWD/observed.tsv
PATH=$PATH:/usr/sbin:/sbin

fail() {
  echo "power-cut: $*" >&2
  exit 1
}

skip() {
  echo "power-cut: skipped: $*. The disk model was NOT compared with every file system." >&2
  exit 77
}

case ${1:-} in
  '' | --record) ;;
  *) fail 'usage: ci/power-cut.sh [--record]' ;;
esac
[[ ${ROUNDS:=1} =~ ^[1-9][0-9]*$ ]] || fail 'ROUNDS: expected a positive number'
[ "$(id -u)" = 0 ] || skip 'loop mounts need root'
command -v cc >/dev/null || skip 'there is no C compiler'

work=$(mktemp -d)
disk=$work/mount
clean() {
  # Unmounting also detaches the loop device.
  if mountpoint -q "$disk"; then umount "$disk" || return; fi
  rm -rf --one-file-system "$work"
}
trap clean EXIT
trap 'exit 130' INT TERM
mkdir "$disk"
cc -O1 -Wall -Werror -o "$work/experiments" experiments.c

# Makes an empty image, with nothing left for the kernel to initialize later, and mounts it once.
prepare() {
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

usable=() unusable=()
for system in ext4 xfs btrfs; do
  if prepare "$system"; then usable+=("$system"); else unusable+=("$system"); fi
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
  echo "power-cut: $(wc -l <"$work/seen") observations agree, on ${usable[*]}"
fi
[ ${#unusable[@]} = 0 ] || skip "$missing"
[ $# = 0 ] || cp "$work/seen" "$observed"
