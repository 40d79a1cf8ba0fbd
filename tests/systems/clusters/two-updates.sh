# A client of aftermath.py, whose updates are additions or flushes.
entry() { echo "{\"type\":\"$1\",\"f\":\"$2\",\"value\":$3,\"admin\":$admin}" >>"$TRIBUNAL_HISTORY"; }

while read -r number seed role host; do
  f=add value=$number admin=false
  if [ "$role" = read ]; then
    f=read value=null
  elif ((seed % 2)); then
    f=flush admin=true
  fi

  entry invoke $f "$value"
  reply=$(bash ask.sh "$host" $f "$number") || reply=error
  case $f:$reply in
    *:error* | *:broken) entry info $f "$value" ;;
    read:*) entry ok read "[${reply// /,}]" ;;
    *) entry ok $f "$value" ;;
  esac
done <"$TRIBUNAL_PLAN"
