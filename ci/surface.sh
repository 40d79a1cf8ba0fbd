#!/usr/bin/env bash
# Tests ../shared/surface, a user's package that names the whole public API of the first release.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# This test's server has a real bug: `fs::write` truncates its counter's file, and a crash before
# the write resets the counter. So the right verdict is a violation, which the second run requires.
tickets=services::no_ticket_is_given_twice
ci/shared-package.sh surface -- --skip "$tickets"

[ -d "${TRIBUNAL_SHARED:-../shared}/surface" ] || exit 0
report=$(TRIBUNAL_SEEDS=1000 ci/shared-package.sh surface --test surface "$tickets" 2>&1) || true
if ! grep -A1 'write the length of last=0' <<<"$report" | grep 'FAULT crash' ||
  ! grep 'VIOLATED   given twice' <<<"$report"; then
  printf '%s\nsurface: %s must fail after a crash that leaves its file empty\n' \
    "$report" "$tickets" >&2
  exit 1
fi
