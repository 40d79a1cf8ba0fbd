#!/bin/sh
# The workload of every recipe. It runs the command $REQUEST, whose output must contain $ANSWER.
# A client's request may fail or time out, because of a fault. After the faults, one must succeed.
ask() {
  output=$(timeout "${PATIENCE:-3}" sh -ec "$REQUEST" </dev/null) && [ -n "$output" ] || return 1
  case $output in
    *"$ANSWER"*) ;;
    *) echo "expected $ANSWER, but got: $output" && exit 1 ;;
  esac
}

if [ "${1:-}" = final ]; then
  for pause in 1 2 4 8 16 0; do
    ask && exit
    sleep $pause
  done
  exit 1
fi
while read -r _; do ask || true; done <"$TRIBUNAL_PLAN"
