#!/usr/bin/env bash
# Tests the protocols' own planted bugs: the expected checkers and strategies find them, harmless
# changes stay green, and saved cases of the rarest bugs replay. The patched protocols take a minute
# to build, so this is not part of the gate.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
export CI="${CI:-true}"
export CARGO_INCREMENTAL="${CARGO_INCREMENTAL:-0}"

# Selecting the whole workspace keeps the gate's features, so cargo reuses the gate's build.
cargo test --features tests/copies --test mutants --test repros
