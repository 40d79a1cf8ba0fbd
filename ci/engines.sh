#!/usr/bin/env bash
# Tests the engines `madsim` and `real`: every scenario on each, and the same cases on all engines.
# Their workers take minutes to build, so this is not part of the gate.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
export CI="${CI:-true}"
export CARGO_INCREMENTAL="${CARGO_INCREMENTAL:-0}"

# As a user would type it: the default build lacks this engine, and builds it on demand.
cargo run --release -- explore register --engine real --seeds 4

cargo test -p tests --features engines --test madsim --test repros
cargo test -p cli --features real --test real --test members --test engines --test madsim --test documents
cargo test -p explorer --features real
cargo test -p shell --features tls --test tls

# Installs the madsim worker as docs/reference/engines.md says.
room=$(mktemp -d)
trap 'rm -rf "$room"' EXIT
CARGO_TARGET_DIR=$PWD/target/madsim
CARGO_BUILD_TARGET=$(rustc -vV | sed -n 's/^host: //p')
CARGO_INSTALL_ROOT=$room
export CARGO_TARGET_DIR CARGO_BUILD_TARGET CARGO_INSTALL_ROOT
RUSTFLAGS='--cfg madsim' cargo install --locked --path crates/engine-madsim
