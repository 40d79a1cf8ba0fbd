#!/usr/bin/env bash
# Drops from root to `postgres`, creates the cluster at the first start, and runs the command.
set -euo pipefail

[[ $1 != -* ]] || set -- postgres "$@"
[ "$1" = postgres ] || exec "$@"

if [ "$(id -u)" = 0 ]; then
  mkdir -p "$PGDATA" /run/postgresql
  chown -R postgres "$PGDATA" /run/postgresql
  chmod 700 "$PGDATA"
  exec gosu postgres "$0" "$@"
fi

if [ ! -s "$PGDATA/PG_VERSION" ]; then
  method=${POSTGRES_HOST_AUTH_METHOD:-scram-sha-256}
  if [ -z "${POSTGRES_PASSWORD:-}" ] && [ "$method" != trust ]; then
    echo 'Set POSTGRES_PASSWORD, or POSTGRES_HOST_AUTH_METHOD=trust.' >&2
    exit 1
  fi
  export PGUSER=${POSTGRES_USER:-postgres}
  database=${POSTGRES_DB:-$PGUSER}
  initdb --username "$PGUSER" --pwfile <(echo "${POSTGRES_PASSWORD:-unused}")
  echo "host all all all $method" >>"$PGDATA/pg_hba.conf"

  # Clients must not reach the server before the scripts have run.
  pg_ctl --wait --options "-c listen_addresses=''" start
  [ "$database" = postgres ] || createdb "$database"
  for script in /docker-entrypoint-initdb.d/*; do
    case $script in
    *.sh) PGDATABASE=$database bash "$script" ;;
    *.sql) psql --no-psqlrc -v ON_ERROR_STOP=1 --dbname "$database" --file "$script" ;;
    esac
  done
  pg_ctl --wait --mode fast stop
fi
exec "$@"
