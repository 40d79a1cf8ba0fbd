#!/usr/bin/env bash
# Applies the automatic fixes for ci/verify.sh and ci/lint.sh. It changes source files.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# Lints first: what clippy rewrites still has to be formatted.
cargo clippy --fix --allow-dirty --allow-staged --workspace --all-targets
cargo fmt --all
