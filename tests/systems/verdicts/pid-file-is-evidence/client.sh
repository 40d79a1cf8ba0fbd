. ./lib.sh
while read n seed; do ask db add $n && echo $n >>/tmp/acks-$TRIBUNAL_CLIENT; done <"$TRIBUNAL_PLAN"; exit 0
