# shellcheck shell=bash
# Gives the calling script three hosts, at 10.0.0.1 to 10.0.0.3, in a network that only it can see.
# Host N is plugged in at the link `portN`. The servers and /run end with the script.
[ -n "${IS_PRIVATE:-}" ] || IS_PRIVATE=1 exec unshare --map-root-user --net --mount "$0"
mount -t tmpfs tmpfs /run
trap '{ jobs -p | xargs -r kill -KILL; wait; } 2>/dev/null || true' EXIT

ip link add switch up type bridge
for n in 1 2 3; do
  ip netns add host$n
  ip link add port$n up master switch type veth peer name eth netns host$n
  printf '%s\n' "address add 10.0.0.$n/24 dev eth" 'link set eth up' 'link set lo up' |
    ip -netns host$n -batch -
done
