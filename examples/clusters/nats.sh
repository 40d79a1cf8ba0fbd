#!/usr/bin/env bash
# Usage: nats.sh HOST create | add NUMBER | read | leader | elect | remove SERVER
# Keeps a set of numbers in a stream, with one message on the subject n.NUMBER for each. It stands
# in for NATS's command-line tool, which Debian does not have.
set -euo pipefail

# A reply goes to every subscriber of its subject, so each call needs its own.
read -r id </proc/sys/kernel/random/uuid
exec 3<>"/dev/tcp/$1/4222"
login=
[ "$2" != remove ] || login=',"user":"admin","pass":"admin"'
printf 'CONNECT {"verbose":false%s}\r\nSUB _INBOX.%s 1\r\n' "$login" "$id" >&3

# Sends the text $2 to the subject $1, and sets $reply.
request() {
  printf 'PUB %s _INBOX.%s %d\r\n%s\r\n' "$1" "$id" ${#2} "$2" >&3
  reply=
  until [[ $reply == MSG* ]]; do read -r -t 2 -u 3 reply; done
  read -r -t 2 -u 3 reply
}

# Fails unless the reply matches the pattern $1.
expect() {
  [[ $reply =~ $1 && $reply != *'"error"'* ]] || { echo "$reply" >&2 && exit 1; }
}

api=\$JS.API.STREAM
case $2 in
  create)
    request "$api.CREATE.s" '{"name": "s", "subjects": ["n.*"], "num_replicas": 3}'
    expect '"created"'
    ;;
  add)
    request "n.$3" "$3"
    expect '"seq"'
    ;;
  read)
    request "$api.INFO.s" ''
    expect '"last_seq":([0-9]+)'
    for ((left = BASH_REMATCH[1]; left > 0; left--)); do
      request "$api.MSG.GET.s" "{\"seq\": $left}"
      [[ $reply != *'no message found'* ]] || continue
      expect '"subject":"n\.([0-9]+)"'
      echo "${BASH_REMATCH[1]}"
    done
    ;;
  leader)
    request "$api.INFO.s" ''
    expect '"leader":"([^"]+)"'
    echo "${BASH_REMATCH[1]}"
    ;;
  elect)
    request "$api.LEADER.STEPDOWN.s" ''
    expect '"success"'
    ;;
  remove)
    # A success only means that the removal has been proposed. It is done once this code says that
    # the server is no member.
    request "\$JS.API.SERVER.REMOVE" "{\"peer\": \"$3\"}"
    [[ $reply == *'"err_code":10044'* ]] || { echo "$reply" >&2 && exit 1; }
    ;;
esac
