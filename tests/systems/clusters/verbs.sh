set -eux

ask() { bash ask.sh "$@"; }

# The members first ask each other for data.
sleep 1

# The watchdog answers while the sync is blocked, so the member's other threads run.
for verb in 'resume db-1' heal; do
  fault stalled-sync db-1
  [ "$(ask db-1 add 1)" = "error: unavailable" ]
  [ "$(ask db-2 add 2)" = ok ]
  fault $verb
  [ "$(ask db-1 add 3)" = ok ]
done

# Without its peers, a member shows only what it has found intact on its disk.
fault crash db-2
fault restart db-1
fault wait-ready db-1
[ "$(ask db-1 dump)" = 3 ]
fault bit-rot db-1 numbers
fault wait-ready db-1
[ "$(ask db-1 dump)" = "" ]

[ "$(ask db-3 dump)" = 2 ]
fault wipe db-3
fault wait-ready db-3
[ "$(ask db-3 dump)" = "" ]
