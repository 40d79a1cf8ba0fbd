. ./lib.sh
while read n seed; do ask db add $n; echo $seed >/tmp/seed; done <"$TRIBUNAL_PLAN"; exit 0
