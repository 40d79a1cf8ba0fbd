#!/bin/sh
# Usage: postgres.sh setup | run
set -e
for bin in /usr/lib/postgresql/*/bin; do PATH=$PATH:$bin; done

# Runs each line of the input in the database $1.
sql() { postgres --single -F -D data -c exit_on_error=on "$1"; }

# Usage: participant DATABASE UNIT AMOUNT
participant() {
  sql "$1" <<END
CREATE TABLE entries (key text PRIMARY KEY, amount int NOT NULL, status text NOT NULL)
CREATE TABLE totals (unit text, available int CHECK (available >= 0), held int, spent int)
INSERT INTO totals VALUES ('$2', $3, 0, 0)
END
}

if [ "$1" = setup ]; then
  initdb -D data -U postgres -A trust --no-locale -E UTF8 --no-sync --wal-segsize 1
  echo 'host all all all trust' >>data/pg_hba.conf
  printf '%s\n' 'min_wal_size = 2MB' 'wal_recycle = off' >>data/postgresql.conf
  printf 'CREATE DATABASE %s\n' orders stock payments | sql postgres

  sql orders <<END
CREATE TABLE orders (key text PRIMARY KEY, quantity int NOT NULL, status text NOT NULL)
END
  participant stock items 10
  participant payments dollars 100
else
  # A power loss can damage the lock file. The settings make restarts and idle time cheap.
  rm -f data/postmaster.pid
  exec postgres -D data -h '*' -k '' -c shared_buffers=2MB -c max_connections=30 \
    -c max_files_per_process=100 -c recovery_init_sync_method=syncfs -c autovacuum=off \
    -c bgwriter_delay=10s -c wal_writer_delay=10s -c max_logical_replication_workers=0
fi
