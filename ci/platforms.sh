#!/usr/bin/env bash
# Type-checks the workspace and the templates of `init` for the platforms that CI does not run.
#
# `--install` adds their standard libraries with rustup. Without rustup, conda-forge has them as
# rust-std-<target>, for its own package rust.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

targets=(aarch64-apple-darwin aarch64-unknown-linux-gnu x86_64-pc-windows-msvc)
if [ "${1:-}" = --install ]; then
  rustup target add "${targets[@]}"
fi

export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$PWD/target}/platforms
# Warnings fail too: code that one platform leaves unused is usually a missing `cfg`.
export CARGO_BUILD_RUSTFLAGS='-D warnings'
# ring's build script needs a C compiler for the target. Overriding its `links` name skips it.
ring=$(cargo metadata --locked --format-version 1 --features cli/real |
  grep -o '"links":"ring_core[^"]*' | cut -d'"' -f4)
for target in "${targets[@]}"; do
  printf '\n== %s\n' "$target"
  features=()
  [[ $target == *windows* ]] ||
    features=(--features cli/real --config "target.$target.$ring.rustc-link-lib=[]")
  cargo check --locked --target "$target" "${features[@]}"
  for template in own-protocol own-service own-store; do
    cargo check --target "$target" --all-targets --manifest-path "examples/$template/Cargo.toml"
  done
done
