#!/usr/bin/env bash
# Tests the HTML pages. Pages of saved cases, histories and a campaign must open in Chromium without
# network requests or errors. Needs Node and Debian's package chromium.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

pages=$(mktemp -d)
trap 'rm -rf "$pages"' EXIT
(cd crates/page/web && npm ci --silent)
cargo build --bin tribunal
# Planted bugs are built once, for all scenarios that have a saved one.
planted=$(find tests/repros/mutants -mindepth 1 -maxdepth 1 -printf '%f,')
find tests/repros -name '*.toml' -printf '%P\n' | sort | while read -r case; do
  TRIBUNAL_ONLY=$planted target/debug/tribunal view "tests/repros/$case" \
    --out "$pages/$(tr / . <<<"${case%.toml}").html" >/dev/null </dev/null
done

# These commands find violations, so exit code 1 is expected.
found() { "$@" >/dev/null || [[ $? == 1 ]]; }
found target/debug/tribunal check crates/check/tests/histories/write-skew.json \
  --txn list-append --isolation serializable --html "$pages/history.html"
found target/debug/tribunal check crates/check/tests/histories/overwritten.edn \
  --model cas-register --html "$pages/nemesis.html"
found target/debug/tribunal explore naive::queue_pop_then_process naive::snapshot_isolation \
  --seeds 2000 --repros "$pages/repros" --report "$pages/report"
node crates/page/web/test.mjs "$pages"/*.html "$pages"/report/*.html
