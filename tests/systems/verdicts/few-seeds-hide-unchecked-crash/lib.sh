trap '' PIPE
ask() { reply=; { echo "${@:2}" >&3 && read -t 2 reply <&3; } 3<>"/dev/tcp/$1/7000"; }
