ask() { { echo "$1" >&3 && read -r reply <&3; } 3<>/dev/tcp/db/7000; }
entry() { echo "{\"type\":\"$1\",\"f\":\"$2\"$3}" >>"$TRIBUNAL_HISTORY"; }

while read -r _; do
    # The clients wait out the restart.
    [ $((++count)) = 3 ] && sleep 5
    entry invoke acquire
    ask acquire
    if [ "$reply" = held ]; then
        entry fail acquire ",\"error\":\"held\",\"refused\":${REFUSED:-true}"
        continue
    fi
    entry ok acquire
    sleep 0.1
    entry invoke release
    ask release
    entry ok release
done <"$TRIBUNAL_PLAN"
