#!/usr/bin/env bash
# Runs the documents' commands that need a long build. The gate and the other scripts run the rest,
# and crates/cli/tests/documents.rs checks that none is missing.
#
# Needs cargo-nextest and GNU parallel: `--install` gets them.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
export CI="${CI:-true}"
export CARGO_INCREMENTAL="${CARGO_INCREMENTAL:-0}"

if [ "${1:-}" = --install ]; then
  sudo apt-get update
  sudo apt-get install --yes --no-install-recommends parallel
  cargo nextest --version >/dev/null 2>&1 || cargo install cargo-nextest --locked
fi

room=$(mktemp -d)
trap 'rm -rf "$room"' EXIT
export BROWSER=true # opens nothing
step() {
  printf '\n== %s\n' "$*"
  "$@"
}

# The workspace.
step cargo build --release --timings
tribunal=$PWD/target/release/tribunal
step cargo bench -p checkers --bench facts
step cargo bench -p checkers --bench speed
step cargo bench -p checkers --bench speed -- curve
step cargo bench -p bench-peers
step cargo run --release -p tests --features copies --example mutants -- A1
step cargo run -p check -- crates/check/tests/histories/overwritten.edn --model cas-register || [ $? = 1 ]
step cargo run -p observe --features trial --example own_server -- --time 10s
step cargo test -p clocks
step cargo test -p placement --test trial
step cargo test -p exhibits --test scenarios cost
step cargo test -p unit
step cargo doc -p tribunal --no-deps --open

# Shards in parallel: the command from docs/ci.md, with fewer cases.
mkdir "$room/bin"
ln -s "$tribunal" "$room/bin/tribunal"
line=$(sed -n 's/^\$ \(parallel .*\)/\1/p' docs/ci.md)
(
  cd "$room"
  PATH=$room/bin:$PATH
  eval "step ${line/1000000/7000}"
  step tribunal merge shard-*.jsonl
)

# A user's packages.
"$tribunal" init "$room/my-protocol"
"$tribunal" init --service "$room/my-service"
export CARGO_TARGET_DIR=$room/target
(
  cd "$room/my-protocol"
  step cargo run -- list
  step cargo test careless -- --nocapture
  TRIBUNAL_SEED=0x29 cargo test no_money -- --nocapture
  step cargo nextest run
)
(cd "$room/my-service" && step cargo test early -- --nocapture)
(cd examples/own-service-axum && step cargo test lost_update -- --nocapture)
