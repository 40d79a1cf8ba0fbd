. ./lib.sh
while read n seed; do key=a call db write $n; key=a call db read; done <"$TRIBUNAL_PLAN"; exit 0
