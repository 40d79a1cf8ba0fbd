#!/usr/bin/env bash
# Usage: nats-bit-rot.sh [SIGNAL]
# Repeats nats-bit-rot.toml without Tribunal: three servers on loopback, and one changed byte in the
# messages of one. It exits with 0 only if a read then lacks an acknowledged message.
# The signal stops that server before the damage, and is TERM by default.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
# shellcheck source=examples/clusters/nats-servers.sh
source nats-servers.sh

for server in 1 2 3; do start $server; done
ask 1 create
for number in {101..110}; do ask 1 add "$number"; done
sleep 2

stop 1 "${1:-TERM}"
block=$home/1/jetstream/\$G/streams/s/msgs/1.blk
offset=$(grep -abo 'n\.105' "$block" | head -n 1 | cut -d : -f 1)
printf 0 | dd of="$block" bs=1 seek=$((offset + 5)) conv=notrunc status=none
start 1

some_leader_lacks 105
