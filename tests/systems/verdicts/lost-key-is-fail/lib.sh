trap '' PIPE
ask() { reply=; { echo "${@:2}" >&3 && read -t 2 reply <&3; } 3<>"/dev/tcp/$1/7000"; }
entry() { echo '{"type":"'$1'","f":"'$2'","value":'${3:-null}${key:+',"key":"'$key'"'}"$4"'}' >>"$TRIBUNAL_HISTORY"; }
call() { entry invoke $2 $3 "$more"
  if ! ask $1 $2 ${3:--} $key; then entry info $2 $3; return 1
  elif [ "${reply%% *}" = ok ]; then entry ok $2 "${reply#* }"
  else entry fail $2 "$3" ',"error":"'"${reply#* }"'"'; return 1; fi; }
