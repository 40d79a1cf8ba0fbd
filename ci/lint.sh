#!/usr/bin/env bash
# Formatting, lints, type checks and rustdoc, fastest first. Any warning fails.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

cargo fmt --all --check
cargo fmt --manifest-path fuzz/Cargo.toml --check
rustfmt --edition 2024 --check tests/search/{src/main,{tuning,unseen}/src/lib}.rs tests/stateright/src/main.rs
rustfmt --edition 2024 --check crates/kernel/loader/main.rs tests/programs/packaged.rs \
  examples/redis-payments/*/*.rs
shellcheck .ci/run ci/*.sh examples/workflows/*.sh

# The page's TypeScript: types, lints, and whether the committed bundle matches its source.
(cd crates/page/web && npm ci --silent && npm run --silent check)

# The fuzz targets are a workspace of their own, with their own lock file.
cargo metadata --manifest-path fuzz/Cargo.toml --locked --format-version 1 >/dev/null

# The loader is compiled by the kernel's build script, so cargo does not lint it.
mkdir -p target/tmp
[ "$(uname -m)" != x86_64 ] || clippy-driver --edition 2024 --emit metadata -o target/tmp/loader.rmeta \
  -C panic=abort -D warnings crates/kernel/loader/main.rs

features=cli/real,cli/on-demand,tribunal/real,observe/trial,tests/engines
cargo clippy --workspace --all-targets --features "$features" --locked -- -D warnings
RUSTDOCFLAGS='-D warnings' cargo doc --workspace --no-deps --lib --features "$features" --locked
