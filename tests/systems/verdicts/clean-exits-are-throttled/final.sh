ask() { { echo "${@:2}" >&3 && read -t 2 reply <&3; } 3<>"/dev/tcp/$1/7000"; }
trap '' PIPE
sleep 14
ask queue count
[ "$reply" = 0 ] || { echo jobs are stuck; exit 1; }
