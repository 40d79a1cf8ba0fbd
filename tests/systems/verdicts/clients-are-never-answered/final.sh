ask() { { echo "${@:2}" >&3 && read -t 2 reply <&3; } 3<>"/dev/tcp/$1/7000"; }
trap '' PIPE
touch /tmp/acknowledged
ask db read || exit 1
for n in $(</tmp/acknowledged); do
  [[ $reply =~ [[,]${n}[],] ]] || { echo an element is lost; exit 1; }
done
