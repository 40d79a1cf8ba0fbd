#!/usr/bin/env bash
# The gate, locally and in continuous integration. It changes no source file; ci/fix.sh does. It
# names and skips tools that are not installed, but always checks the format and runs the tests.
# Lints compile the workspace a second time, so they have their own script: ci/lint.sh.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

# Under CI the tests write what they find below target/, and never into tests/repros.
export CI="${CI:-true}"
# CI builds only once, so incremental data would only fill the disk.
export CARGO_INCREMENTAL="${CARGO_INCREMENTAL:-0}"

skipped=()
step() {
  printf '\n== %s\n' "$*"
  "$@"
}
installed() { command -v "$1" >/dev/null 2>&1; }
tree() { if git rev-parse --git-dir >/dev/null 2>&1; then git status --porcelain; fi; }

before=$(tree)

step cargo fmt --all --check
step cargo fmt --manifest-path fuzz/Cargo.toml --check
step cargo test # the README's command, word for word

if cargo deny --version >/dev/null 2>&1; then
  # Advisories change without a commit and need the network: continuous integration asks for them.
  step cargo deny --locked check bans licenses sources
else
  skipped+=("cargo deny (cargo install cargo-deny --locked)")
fi
if installed check-jsonschema; then
  step check-jsonschema --builtin-schema vendor.github-workflows .github/workflows/*.yml
else
  skipped+=("check-jsonschema (pip install check-jsonschema)")
fi
if installed zizmor; then
  step zizmor --offline --no-progress .github/workflows
else
  skipped+=("zizmor (pip install zizmor)")
fi
if installed shellcheck; then
  step shellcheck .ci/run ci/*.sh
else
  skipped+=("shellcheck")
fi

after=$(tree)
if [ "$before" != "$after" ]; then
  printf '\nverify: the tree has changed under the checks, which must not write to it:\n' >&2
  diff <(printf '%s\n' "$before") <(printf '%s\n' "$after") >&2 || true
  exit 1
fi

echo
if [ ${#skipped[@]} -gt 0 ]; then
  printf 'verify: skipped, not installed: %s\n' "${skipped[@]}"
fi
echo "verify: all that was run has passed"
