#!/usr/bin/env bash
# Tests the HTML pages. Pages of saved cases, histories and a campaign must open in Chromium without
# network requests or errors. Needs Node and Debian's package chromium.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

room=$(mktemp -d)
trap 'rm -rf "$room"' EXIT
(cd crates/page/web && npm ci --silent)
cargo build --release
# Planted bugs are built once, for all scenarios that have a saved one.
planted=$(find tests/repros/mutants -mindepth 1 -maxdepth 1 -printf '%f,')
find tests/repros -name '*.toml' -printf '%P\n' | sort | while read -r case; do
  TRIBUNAL_ONLY=$planted target/release/tribunal view "tests/repros/$case" \
    --out "$room/$(tr / . <<<"${case%.toml}").html" >/dev/null </dev/null
done

# These commands find violations, so exit code 1 is expected.
found() { "$@" >/dev/null || [[ $? == 1 ]]; }
found target/release/tribunal check crates/check/tests/histories/write-skew.json \
  --txn list-append --isolation serializable --html "$room/history.html"
found target/release/tribunal check crates/check/tests/histories/overwritten.edn \
  --model cas-register --html "$room/nemesis.html"
found target/release/tribunal explore naive::queue_pop_then_process --seeds 2000 \
  --repros "$room/repros" --report "$room/report"
node crates/page/web/test.mjs "$room"/*.html "$room"/report/*.html
