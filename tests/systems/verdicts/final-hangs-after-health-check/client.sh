. ./lib.sh
while read n seed; do ask db add $n && echo $n >>/tmp/acks; done <"$TRIBUNAL_PLAN"; exit 0
