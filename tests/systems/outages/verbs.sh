set -eux

# Sends a request to a host, and prints the reply.
ask() { timeout 5 bash -c "exec 3<>/dev/tcp/$1/7000 && echo $2 >&3 && head -n 1 <&3"; }
address() { getent ahostsv4 db | head -n 1 | cut -d ' ' -f 1; }

fault reset-next-reply db
[ "$(ask db 'add second')" = "" ]
[ "$(ask db read)" = 2 ]

fault dns db fail
[ "$(address)" = "" ]
fault dns db slow 3s
SECONDS=0
old=$(address)
[ "$SECONDS" -ge 3 ]
fault dns db vanish
fault crash db
[ "$(address)" = "" ]
fault dns db ok
[ "$(address)" = "$old" ]
fault restart db

fault new-address db
fault wait-ready db
[ "$(address)" != "$old" ]
[ "$(ask db read)" = 2 ]
ask "$old" read || status=$?
[ "$status" = 124 ]

fault upgrade db
[ "$(ask db read)" = 0 ]
fault rollback db
[ "$(ask db read)" = 2 ]

fault clock-step db 2h
[ "$(ask db age)" = 7200 ]
fault clock-step db -1h
[ "$(ask db age)" = 3600 ]

fault wipe db
fault wait-ready db
[ "$(ask db 'add third')" = 2 ]
fault early-crash db
fault wait-ready db
[ "$(ask db read)" = 1 ]
