#!/usr/bin/env bash
# Repeats the loss that nats.toml finds, without Tribunal: a leader returns with a message that it
# never committed. It exits with 0 only if a read then lacks an acknowledged message.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"
# shellcheck source=examples/clusters/nats-servers.sh
source nats-servers.sh

for server in 1 2 3; do start $server; done
ask 1 create
ask 1 add 101
sleep 2
leader=$(basename --suffix .log "$(grep -l 'new stream leader' "$home"/*.log)")
followers=($((leader % 3 + 1)) $(((leader + 1) % 3 + 1)))

# Only the leader gets this message, so it is never acknowledged.
for server in "${followers[@]}"; do stop "$server" KILL; done
timeout 0.3 bash nats.sh "127.0.1.$leader" add 102 || true
stop "$leader" KILL

# The read waits for the next leader, which then acknowledges another message.
for server in "${followers[@]}"; do start "$server"; done
ask "${followers[0]}" read >/dev/null
ask "${followers[0]}" add 103

start "$leader"
sleep 3
ask "${followers[0]}" add 104

some_leader_lacks 103
