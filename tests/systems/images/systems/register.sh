#!/bin/sh
# Reads and writes a register with the commands $READ and $WRITE, and records each operation.

entry() { echo "{\"type\":\"$1\",\"f\":\"$2\",\"value\":$3}" >>"$TRIBUNAL_HISTORY"; }

get() {
  entry invoke read null
  if value=$(timeout 5 sh -c "$READ"); then entry ok read "${value:-0}"; else entry info read null; fi
}

put() {
  entry invoke write "$1"
  if timeout 5 sh -c "$WRITE" sh "$1"; then entry ok write "$1"; else entry info write "$1"; fi
}

[ "${1:-}" != final ] || { get && exit; }
while read -r number seed; do
  if [ $((seed % 2)) = 0 ]; then get; else put $((number + 1)); fi
done <"$TRIBUNAL_PLAN"
