#!/usr/bin/env bash
# Repeats what dqlite.toml finds, without Tribunal. Three servers run in a private network, and each is
# paused and cut off in turn. It exits with 0 only if one then answers with an overwritten value.
set -euo pipefail
# shellcheck source=/dev/null
source "$(dirname "$0")/private-network.sh"

# Usage: call SERVER CURL_FLAG...
call() { ip netns exec "host$1" curl -s -m 2 "${@:2}" 127.0.0.1:8000/k; }

# Usage: write SERVER VALUE
write() {
  for _ in {1..40}; do
    [ "$(call "$1" -X PUT -d "$2")" != 'done' ] || return 0
    sleep 1
  done
  return 1
}

declare -A pids
join=()
for n in 1 2 3; do
  ip netns exec host$n dqlite-demo --api 127.0.0.1:8000 --db 10.0.0.$n:9000 --dir /run/db$n \
    "${join[@]}" 2>/run/db$n.log &
  pids[$n]=$!
  join=(--join 10.0.0.1:9000)
  write $n started
done

for round in {0..5}; do
  paused=$((round % 3 + 1))
  write $paused "old-$round"
  kill -STOP "${pids[$paused]}"
  ip link set port$paused nomaster
  write $((paused % 3 + 1)) "new-$round"

  # The read begins after that write has been acknowledged, and waits in the server's socket.
  call $paused >/run/read &
  sleep 0.5
  kill -CONT "${pids[$paused]}"
  wait $! || true
  ip link set port$paused master switch

  echo "wrote new-$round, and then read '$(</run/read)'"
  [ "$(</run/read)" != "old-$round" ] || exit 0
done
exit 1
