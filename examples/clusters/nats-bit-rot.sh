#!/usr/bin/env bash
# Usage: nats-bit-rot.sh [SIGNAL]
# Repeats nats-bit-rot.toml without Tribunal: three servers on loopback, and one changed byte in the
# messages of one. It exits with 0 only if a read then lacks an acknowledged message.
# The signal stops that server before the damage, and is TERM by default.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
home=$(mktemp -d)
trap 'jobs -p | xargs -r kill -KILL 2>/dev/null || true; wait 2>/dev/null; rm -rf "$home"' EXIT

declare -A pids
start() {
  nats-server --name "$1" --addr "127.0.1.$1" --jetstream --store_dir "$home/$1" --cluster_name c \
    --cluster "nats://127.0.1.$1:6222" --log "$home/$1.log" \
    --routes nats://127.0.1.1:6222,nats://127.0.1.2:6222,nats://127.0.1.3:6222 &
  pids[$1]=$!
}

# Repeats a request to the first server until it succeeds.
ask() {
  for _ in {1..60}; do
    bash nats.sh 127.0.1.1 "$@" >"$home/reply" 2>/dev/null && cat "$home/reply" && return
    sleep 1
  done
  return 1
}

for server in 1 2 3; do start $server; done
ask create
for number in {101..110}; do ask add "$number"; done
sleep 2

kill -"${1:-TERM}" "${pids[1]}"
wait "${pids[1]}" 2>/dev/null || true
block=$home/1/jetstream/\$G/streams/s/msgs/1.blk
offset=$(grep -abo 'n\.105' "$block" | head -n 1 | cut -d : -f 1)
printf 0 | dd of="$block" bs=1 seek=$((offset + 5)) conv=notrunc status=none
start 1

# Change the leader until the damaged server has its turn.
for _ in {1..15}; do
  sleep 2
  numbers=$(ask read | sort -n | xargs)
  echo "read: $numbers"
  [[ $numbers == *105* ]] || exit 0
  ask elect
done
exit 1
