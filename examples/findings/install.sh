#!/usr/bin/env bash
# Usage: install.sh KIT/LIBRARY...
# Installs the pinned version of each library into its directory, such as job-queues/rq. The servers
# come from Debian 12: redis-server, postgresql, etcd-server, zookeeper and libslf4j-java.
set -euo pipefail
examples=$(realpath "$(dirname "${BASH_SOURCE[0]}")/..")

for library; do
  cd "$examples/$library"
  if [ -f requirements.txt ]; then
    /usr/bin/python3 -m venv .venv
    .venv/bin/pip install --quiet -r requirements.txt
  elif [ -f package.json ]; then
    [ -d ../.node ] || micromamba create --quiet --yes --prefix "$(realpath ..)/.node" \
      --override-channels -c conda-forge nodejs=24.16.0
    PATH=$PWD/../.node/bin:$PATH npm install --silent --no-package-lock
  elif [ -f Cargo.toml ]; then
    cargo build --locked --target-dir target
    install -D target/debug/adapter bin/adapter
  fi
done
