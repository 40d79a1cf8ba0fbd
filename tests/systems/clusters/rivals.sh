# A client of rewrite.py. Among many additions, 71 overwrites 70. The argument is `http` or `line`.
protocol=$1

record() { echo "{\"type\":\"$1\",\"f\":\"$2\",\"value\":$3,\"process\":$4}" >>"$TRIBUNAL_HISTORY"; }

ask() {
  if [ "$protocol" = http ]; then curl -s "db:7000/$1/$2"; else bash ask.sh db "$@"; fi
}

add() { record invoke add "$1" "$1" && ask add "$1" >/dev/null && record ok add "$1" "$1"; }

for number in {1..12}; do add "$number"; done
add 70 &
sleep 0.1
add 71
wait
for number in {13..24}; do add "$number"; done

record invoke read null 0
record ok read "$(ask read)" 0
