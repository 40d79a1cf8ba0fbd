#!/bin/sh
# Gives the working directory to `redis`, and runs the server as that user.
set -eu

case $1 in -*) set -- redis-server "$@" ;; esac
[ "$1" = redis-server ] || exec "$@"

if [ "$(id -u)" = 0 ]; then
  chown -R redis:redis .
  exec setpriv --reuid redis --regid redis --clear-groups "$0" "$@"
fi
umask 077
# Debian's build accepts only local clients by default.
exec "$@" --protected-mode no
