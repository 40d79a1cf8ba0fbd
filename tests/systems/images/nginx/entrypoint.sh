#!/bin/sh
# Runs the scripts in /docker-entrypoint.d before nginx, whose master process stays root.
set -eu

if [ "$1" = nginx ]; then
  for script in /docker-entrypoint.d/*.sh; do
    [ ! -x "$script" ] || "$script"
  done
fi
exec "$@"
