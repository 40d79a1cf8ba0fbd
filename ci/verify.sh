#!/usr/bin/env bash
# The gate: lints, tests, and short campaigns on the other engines. It changes no source file.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# In CI, tests save what they find below target/ instead of in tests/repros.
export CI="${CI:-true}"
export CARGO_INCREMENTAL="${CARGO_INCREMENTAL:-0}"

step() {
  printf '\n== %s (after %s s)\n' "$*" "$SECONDS"
  "$@"
}
changes() { git status --porcelain 2>/dev/null || true; }
before=$(changes)

step ci/lint.sh
step cargo test # the README's command, word for word
step python3 -B tests/workflows.py
step ci/surface.sh
step cargo run -- explore register --engine madsim --seeds 300
step cargo run -- explore register --engine real --seeds 4

if [ "$before" != "$(changes)" ]; then
  echo 'verify: the checks have written to the tree:' >&2
  diff <(echo "$before") <(changes) >&2 || true
  exit 1
fi
printf '\nverify: passed in %s s\n' "$SECONDS"
