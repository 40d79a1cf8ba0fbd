#!/bin/sh
# Tests the command line in the machine that `ci/check arm64` emulates.
cd /systems || exit
unset CI
export HOME=/tmp
status=0

# Usage: expect EXIT_CODE TEXT ARGUMENT...
expect() {
  code=$1 text=$2 started=$(date +%s)
  shift 2
  tribunal "$@" >/tmp/report 2>&1
  actual=$?
  echo "tribunal $*: exit code $actual after $(($(date +%s) - started)) s"
  [ "$actual" = "$code" ] && grep -- "$text" /tmp/report && return
  cat /tmp/report
  status=1
}

digest() { grep -o '"digest":"[^"]*"' "$1" | tail -1; }

# The template's bug is found, shrunk and replayed.
expect 0 tribunal.toml init --programs own
expect 1 'shrunk to' test own
expect 1 'replay  *reproduces' replay own/tests/repros/*/*.toml

# Its case from x86-64 has the same signature. Once the bug is fixed, its pass proves nothing here.
case=$(echo from-x86-64/tests/repros/*/*.toml)
expect 1 'replay  *reproduces' replay "$case"
sed -i 's/# sync_directory()/sync_directory()/' from-x86-64/server.py
expect 2 'only a pass on x86_64 shows a fix' replay --once "$case"
expect 2 refused mark-fixed "$case"

# The second campaign also compares its runs from snapshots with cold ones.
for file in redis.toml nats.toml image.toml; do
  expect 0 tried test $file --seeds 10 --out /tmp/first
  export TRIBUNAL_SNAPSHOTS=verify
  expect 0 verified test $file --seeds 10 --out /tmp/second
  unset TRIBUNAL_SNAPSHOTS
  [ -n "$(digest /tmp/first)" ] && [ "$(digest /tmp/first)" = "$(digest /tmp/second)" ] || status=1
  echo "$file: $(digest /tmp/first), and then $(digest /tmp/second)"
done

sed s/busybox.tar/amd64.tar/ image.toml >amd64.toml
expect 65 'built for linux/amd64, and only linux/arm64 can run' test amd64.toml
exit $status
