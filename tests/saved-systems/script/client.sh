ask() { { echo "${@:2}" >&3 && read -t 2 reply <&3; } 3<>"/dev/tcp/$1/7000"; }
trap '' PIPE
entry() { echo '{"type":"'$1'","f":"'$2'","value":'${3:-null}$more'}' >>"$TRIBUNAL_HISTORY"; }
call() { entry invoke $2 $3; if ask "$@"; then entry ${reply%% *} $2 ${reply#* }; else entry info $2 $3; fi; }
while read n seed; do call db-1 write $((n + 1)); sleep 1; call db-2 read; done <"$TRIBUNAL_PLAN"
