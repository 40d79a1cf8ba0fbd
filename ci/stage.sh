#!/usr/bin/env bash
# Prepares the crates for publishing, in a new folder. They get names that are free on the registry,
# versions, licences and the templates of `tribunal init`. Then run `cargo publish --workspace`
# there. An optional second argument names a registry other than crates.io. Only manifests change.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
folder=$1 registry=${2:-}
mkdir -p "$folder"
git archive HEAD | tar -x -C "$folder"
cd "$folder"

# Nobody depends on these.
rm -rf crates/benches
sed -i '/"crates\/benches",/d' Cargo.toml
sed -i 's/^publish.workspace = true$/publish = false/' tests/Cargo.toml
sed -i 's/^publish = false$/publish = true/' Cargo.toml
version=$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml | head -1)
other=${registry:+, registry = \"$registry\"}
sed -i -E "s/^([a-z-]+) = \{ path = (\"crates\/[a-z\/-]+\")/\1 = { package = \"tribunal-\1\", version = \"$version\"$other, path = \2/" Cargo.toml

for manifest in crates/*/Cargo.toml crates/catalog/*/Cargo.toml; do
  cp LICENSE-* "${manifest%/*}"
  name=$(sed -n 's/^name = "\(.*\)"$/\1/p' "$manifest" | head -1)
  # Keep the library names, which the code uses.
  if [ "$name" != tribunal ]; then
    sed -i "0,/^name = /s/^name = .*/name = \"tribunal-$name\"/" "$manifest"
    grep -q '^\[lib\]$' "$manifest" || printf '\n[lib]\n' >> "$manifest"
    grep -A1 '^\[lib\]$' "$manifest" | grep -q '^name' || sed -i "s/^\[lib\]$/[lib]\nname = \"$name\"/" "$manifest"
  fi
done

# A program that is installed from a registry is built with its package's profile.
sed -n '/^\[profile\.release\]$/,/^$/p' Cargo.toml >> crates/cli/Cargo.toml

# Cargo leaves out folders that have their own Cargo.toml, so the templates are copied as .txt.
for example in own-protocol own-service own-store workflows; do
  find "examples/$example" -type f | while read -r file; do
    mkdir -p "crates/cli/templates/$(dirname "${file#examples/}")"
    cp "$file" "crates/cli/templates/${file#examples/}.txt"
  done
done
