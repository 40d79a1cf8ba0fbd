. ./lib.sh
while read n seed; do call db enqueue $n; done <"$TRIBUNAL_PLAN"; exit 0
