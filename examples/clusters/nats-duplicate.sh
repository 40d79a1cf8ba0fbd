#!/usr/bin/env bash
# Makes NATS store one message twice, without Tribunal. It exits with 0 only if a read shows that.
set -euo pipefail
here=$(dirname "$0")
# shellcheck source=/dev/null
source "$here/private-network.sh"

# Repeats a request of nats.sh until it succeeds. Usage: ask SERVER REQUEST...
ask() {
  for _ in {1..60}; do
    ip netns exec "host$1" bash "$here/nats.sh" 127.0.0.1 "${@:2}" >/run/reply 2>/dev/null &&
      cat /run/reply && return
    sleep 1
  done
  return 1
}

# Changes the stream's leader until it is the server $1. Server 3 always reaches both others.
elect() {
  for _ in {1..40}; do
    sleep 1
    [ "$(ask 3 leader)" != "$1" ] || return 0
    ask 3 elect
  done
  return 1
}

for n in 1 2 3; do
  ip netns exec host$n nats-server --name $n --jetstream --store_dir /run/$n --cluster_name c \
    --cluster nats://10.0.0.$n:6222 --log /run/$n.log \
    --routes nats://10.0.0.1:6222,nats://10.0.0.2:6222,nats://10.0.0.3:6222 &
done
ask 3 create
elect 2

# Server 1 does not learn that 2 has stepped down, so it sends the message to both 2 and 3.
bridge link set dev port1 isolated on
bridge link set dev port2 isolated on
elect 3
ip netns exec host1 bash "$here/nats.sh" 127.0.0.1 add 7

# The copy for server 2 arrives once that leads again.
elect 2
bridge link set dev port1 isolated off
for _ in {1..60}; do
  sleep 1
  numbers=$(ask 3 read | xargs)
  [ "$numbers" != '7 7' ] || { echo "added 7 once, and read: $numbers" && exit 0; }
done
echo "read: $numbers" && exit 1
