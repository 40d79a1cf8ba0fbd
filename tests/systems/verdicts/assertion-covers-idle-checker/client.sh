. ./lib.sh
while read n seed; do call db add $n; done <"$TRIBUNAL_PLAN"; exit 0
