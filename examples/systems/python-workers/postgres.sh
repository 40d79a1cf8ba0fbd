#!/bin/sh
# Usage: postgres.sh setup | run
set -e
for bin in /usr/lib/postgresql/*/bin; do PATH=$PATH:$bin; done

if [ "$1" = setup ]; then
  initdb -D data -U postgres -A trust --no-locale -E UTF8 --no-sync
  echo 'host all all all trust' >>data/pg_hba.conf
  postgres --single -D data -c exit_on_error=on postgres <"$TRIBUNAL_PROJECT/schema.sql"
else
  # A power loss can damage the lock file. The settings make restarts quick.
  rm -f data/postmaster.pid
  exec postgres -D data -h '*' -k '' -c shared_buffers=1MB -c max_connections=20 \
    -c max_files_per_process=100 -c recovery_init_sync_method=syncfs
fi
