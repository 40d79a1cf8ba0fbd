#!/bin/sh
# Gives /data to `app`, and runs the command as that user.
set -eu

case $1 in -* | *.js) set -- node "$@" ;; esac
[ "$(id -u)" = 0 ] || exec "$@"
chown -R app:app /data
# shellcheck disable=SC2016 # The inner shell expands the arguments.
exec su app -c 'exec "$0" "$@"' -- "$@"
