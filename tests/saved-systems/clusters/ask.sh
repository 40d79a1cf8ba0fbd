# Sends a line to a host, and prints the reply. It exits with 0 even if that is an error.
exec 3<>"/dev/tcp/$1/7000" || exit
echo "${@:2}" >&3
read -r reply <&3 && echo "$reply"
