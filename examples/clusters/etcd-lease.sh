#!/usr/bin/env bash
# Repeats etcd-lease.toml without Tribunal: three members on loopback, and strace to hold back the
# leader's fdatasync. It exits with 0 only if the lease is revoked.
set -euo pipefail
home=$(mktemp -d)
trap 'jobs -p | xargs -r kill -KILL 2>/dev/null || true; wait 2>/dev/null; rm -rf "$home"' EXIT

declare -A pids
peers=1=http://127.0.0.1:23801,2=http://127.0.0.1:23802,3=http://127.0.0.1:23803
for n in 1 2 3; do
  clients=http://127.0.0.1:2379$n peer=http://127.0.0.1:2380$n
  etcd --name $n --data-dir "$home/$n" --initial-cluster $peers --listen-client-urls $clients \
    --advertise-client-urls $clients --listen-peer-urls $peer --initial-advertise-peer-urls $peer \
    2>"$home/$n.log" &
  pids[2379$n]=$!
done
members=127.0.0.1:23791,127.0.0.1:23792,127.0.0.1:23793
etcdctl --endpoints $members --dial-timeout 30s --command-timeout 30s endpoint health
leader=$(etcdctl --endpoints $members endpoint status | awk -F '[:,] *' '$6 == "true" { print $2 }')
export ETCDCTL_ENDPOINTS=127.0.0.1:$((leader == 23791 ? 23792 : 23791))

lease=$(etcdctl lease grant 10 | cut -d ' ' -f 2)
etcdctl put holder me --lease "$lease"
etcdctl lease keep-alive "$lease" &

strace -qq -f -o /dev/null -e fdatasync -e inject=fdatasync:delay_enter=60s -p "${pids[$leader]}" &
tracer=$!
sleep 1
etcdctl put other 1 || true
sleep 20
etcdctl get holder | grep -q me
echo "the key is there while the sync is stuck"

kill $tracer
sleep 2
holder=$(etcdctl get holder)
[ -z "$holder" ] || { echo "the key has survived" && exit 1; }
echo "the lease was revoked while it was kept alive"
