#!/usr/bin/env bash
# Tests `observe` with the example server and with every named trial. The clients take minutes to
# build and the servers come from Debian packages, so this is not part of the gate.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
export CI="${CI:-true}"
export CARGO_INCREMENTAL="${CARGO_INCREMENTAL:-0}"

# Servers that these packages start are not touched: each trial starts its own, on free ports. The
# etcd client needs the two protobuf packages, and the fault `power_loss` needs `strace`.
if [ "${1:-}" = --install ]; then
  sudo apt-get update
  sudo apt-get install --yes --no-install-recommends \
    redis-server postgresql etcd-server zookeeper default-jre-headless strace \
    protobuf-compiler libprotobuf-dev
fi

features=etcd,postgres,redis,zookeeper
cargo clippy --package observe --features "$features" --all-targets --locked -- -D warnings
cargo test --package observe --features "$features" --locked

# As in docs/guides/servers.md, the command line builds the client and runs the trial. A short run
# may miss the lost write, so any verdict passes here; the tests above require the correct one.
tribunal() { cargo run --quiet -- "$@"; }
tribunal observe redis_fail_over --time 10s || [ $? -le 2 ]
