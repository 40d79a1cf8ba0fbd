# Usage: client.sh add | read. Makes one operation for each line of its input.
trap '' PIPE
record() { echo "{\"type\": \"$1\", \"f\": \"$f\", \"value\": $2}" >>"$TRIBUNAL_HISTORY"; }
f=$1 value=null
[ "$f" = read ] || value=1
while read -r _; do
  record invoke $value
  if { echo "$f" >&3 && read -r -t 5 reply <&3; } 3<>/dev/tcp/web/7000; then
    record ok "$reply"
  else
    record info $value
  fi
done
