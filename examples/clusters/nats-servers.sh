# shellcheck shell=bash
# Runs three servers of NATS on loopback, for the scripts that repeat a bug without Tribunal. They
# keep their files in $home, and end with the script.
home=$(mktemp -d)
trap '{ jobs -p | xargs -r kill -KILL; wait; } 2>/dev/null || true; rm -rf "$home"' EXIT

declare -A pids
start() {
  nats-server --name "$1" --addr "127.0.1.$1" --jetstream --store_dir "$home/$1" --cluster_name c \
    --cluster "nats://127.0.1.$1:6222" --log "$home/$1.log" \
    --routes nats://127.0.1.1:6222,nats://127.0.1.2:6222,nats://127.0.1.3:6222 &
  pids[$1]=$!
}

# Usage: stop SERVER SIGNAL
stop() { { kill -"$2" "${pids[$1]}" && wait "${pids[$1]}"; } 2>/dev/null || true; }

# Repeats a request of nats.sh until it succeeds. Usage: ask SERVER REQUEST...
ask() {
  for _ in {1..60}; do
    bash nats.sh "127.0.1.$1" "${@:2}" >"$home/reply" 2>/dev/null && cat "$home/reply" && return
    sleep 1
  done
  return 1
}

# Changes the leader until a read lacks the number $1. Fails if none does.
some_leader_lacks() {
  local numbers
  for _ in {1..15}; do
    sleep 2
    numbers=$(ask 1 read | sort -n | xargs)
    echo "read: $numbers"
    [[ $numbers == *$1* ]] || return 0
    ask 1 elect
  done
  return 1
}
