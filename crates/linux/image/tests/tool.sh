#!/bin/sh
# Stands in for docker, podman or skopeo, following their documentation. It is linked into a test's
# `bin`, and keeps its state beside that: `remote.*` is the registry, and `TOOL.*` the local store.
set -eu
tool=${0##*/}
cd "${0%/*}/.."
echo "$tool $*" >>calls

fail() { echo "$1" >&2 && exit 1; }
[ ! -e "$tool.down" ] || fail 'Cannot connect to the Docker daemon. Is the docker daemon running?'

case "$tool $*" in
*' version' | 'skopeo --version') ;;
*' image inspect '*)
  [ -e "$tool.json" ] || { echo '[]' && fail "Error response from daemon: No such image: $3"; }
  cat "$tool.json"
  ;;
*' pull --platform linux/amd64 '*)
  [ -e remote.json ] || fail "Error response from daemon: pull access denied for $4"
  echo '0123456789ab: Pull complete'
  cp remote.json "$tool.json"
  cp remote.tar "$tool.tar"
  ;;
*' save sha256:'*) cat "$tool.tar" ;;
'skopeo --override-os linux --override-arch amd64 copy docker://'*' dir:'*)
  echo 'Copying blob 0123456789ab'
  cp -r remote "${7#dir:}"
  ;;
*) fail "unknown command: $*" ;;
esac
