# Checks the published crates of examples/crates.

complain() {
  echo "  WRONG: $*"
  wrong=1
}

is_program() { grep -q '^\[\[bin\]\]' "$gallery/$1/Cargo.toml"; }

# Pins Tribunal's dependencies, so that it is built once for all packages.
lock() { [ -f "$gallery/$1/Cargo.lock" ] || cp Cargo.lock "$gallery/$1/Cargo.lock"; }

# CRATE-VERSION-patched gets a copy of the published sources, with the changes of its fix.sed.
patch_sources() {
  local plain=${1%-patched} copy=$gallery/$1/target/source manifest
  [ "$copy/patched" -nt "$gallery/$1/fix.sed" ] && return
  lock "$plain"
  manifest=$(cd "$gallery/$plain" && cargo metadata --quiet --format-version 1 |
    jq -er --arg it "$plain" '.packages[] | select("\(.name)-\(.version)" == $it).manifest_path') &&
    rm -rf "$copy" && mkdir -p "$copy" && cp -r "$(dirname "$manifest")/." "$copy" &&
    find "$copy/src" -name '*.rs' -exec sed -i -f "$gallery/$1/fix.sed" {} + && touch "$copy/patched"
}

build() {
  local verb=(test --no-run)
  is_program "$1" && verb=(build)
  [[ $1 != *-patched ]] || patch_sources "$1" || exit 70
  lock "$1"
  (cd "$gallery/$1" && cargo "${verb[@]}" --quiet) || exit 70
  is_program "$1" || cargo build --quiet --bin tribunal --locked || exit 70
}

# Runs the command line in a package: its own binary, or else `tribunal` for its service test.
tribunal() (
  cd "$gallery/$1"
  is_program "$1" && exec cargo run --quiet -- "${@:2}"
  # Without a time budget a test stops at its first failure, but the table counts all of them.
  TRIBUNAL_BUDGET=24h "$target/debug/tribunal" "${@:2}"
)

# The campaign of this row. Its results are JSON lines in $out.jsonl.
explore() {
  local code=0
  if $resume && grep -qs '"interrupted":false' "$out.jsonl"; then return; fi
  rm -rf "$out" "$out.jsonl"
  tribunal "$package" explore "$scenario" --seeds "$cases" --out "$out.jsonl" --repros "$out" "$@" \
    >"$out.txt" 2>&1 || code=$?
  [ $code -le 2 ] || { cat "$out.txt" >&2 && exit 70; }
}

fails_as_saved() {
  tribunal "$1" replay "$2" >"$out.replay.txt" 2>&1
  [ $? = 1 ]
}

# Whether no release has a fix for this row's bug.
is_unfixed() { [[ $good == new || $good == https://* ]]; }

# Whether a case holds on this row's good version. Its faults need not all find their events there.
holds_later() {
  is_unfixed && return
  build "$crate-$good"
  # A test's case replays in the package that contains its file, if any does.
  cp "$1" "$work/case.toml"
  tribunal "$crate-$good" replay "$work/case.toml" >"$out.later.txt" 2>&1
  grep -q '^  verdict  HOLDS' "$out.later.txt"
}

count() { grep -c "^\[\[case\.$1\]\]" "$2" || true; }
weight() { echo $(($(count faults "$1") * 1000 + $(count calls "$1"))); }
size() {
  echo "$(count calls "$1") operations, $(count faults "$1") faults" | sed -E 's/\b(1 [a-z]+)s/\1/g'
}

must_hold() {
  local except=() verdict
  [ "$expected" = holds ] || except=(--except "${expected#holds except }") out+=-except
  explore "${except[@]}"
  verdict=$(jq -r 'select(.kind == "report").verdict' "$out.jsonl")
  echo "  $verdict, $cases cases"
  [ "$verdict" = holds ] || complain "see $out.txt"
}

# Sets $found to the number of cases that show the bug.
must_be_found() {
  local small
  explore
  # Panics at different lines of one file are separate findings with one signature.
  found=$(jq -r --arg it "$expected" 'select(.kind == "report") |
    [.findings[] | select(.signature == $it).cases] | add // empty' "$out.jsonl")
  small=$(jq -rn --arg it "$expected" \
    'first(inputs | select(.kind == "repro" and .signature == $it)).saved' "$out.jsonl")
  [ -f "$small" ] || { complain "not found in $cases cases: $expected" && return; }
  echo "  found in $found of $cases cases, shrunk to $(size "$small")"
  if [ "$enough" != - ] && [ "$(count faults "$small")" -gt $((2 * enough)) ]; then
    complain "$enough faults are enough"
  fi
  # A case that fails on the good version too has another bug of this signature.
  if [ ! -f "$kept" ] || [ "$(weight "$small")" -lt "$(weight "$kept")" ]; then
    if holds_later "$small"; then cp "$small" "$kept"; fi
  fi
}

must_replay() {
  fails_as_saved "$package" "$kept" || complain "$kept does not fail as it was saved"
  holds_later "$kept" || complain "$kept does not hold on $good"
  # A new finding must also reproduce without Tribunal.
  if is_unfixed; then
    lock "${package%-assertions}"
    (cd "$gallery/${package%-assertions}" && cargo test --quiet --test by_hand >"$out.by_hand.txt") ||
      complain "see $out.by_hand.txt"
  fi
}

# What is known of the good version.
evidence() {
  [ "$good" = new ] && echo 'new, and not yet confirmed by the authors' && return
  is_unfixed && echo "no release yet; [reported upstream]($good)" && return
  awk -F '\t' -v package="$crate-$good" -v scenario="$scenario" -v good="$good" '
    $1 == package && $2 == scenario && $4 == "holds" { known = $3 " cases" }
    END { print good ": " (known ? known : "the smallest case only") }' <<<"$list"
}

# Tests published crates: builds examples/crates and runs the campaigns in its gallery.tsv. Each bug
# must be found and shrunk, and each fixed version must hold. Then writes the table in
# examples/crates/bugs.md. The smallest case of each bug is kept in its package.
#
# Usage: ci/check crates [--replay | --resume] [PATTERN]
#
#   --replay  no campaigns: only build, replay the kept cases, and repeat new bugs without Tribunal
#   --resume  run only the campaigns that have no complete result in target/gallery/results
#   PATTERN   only packages whose name contains this
#
# With --replay or a pattern, the table is left as it is.
# Exit codes: 0 every verdict is as expected · 1 one is not · 70 a tool failed.
check_crates() {
  provision apt-get install jq
  need jq
  campaigns=true resume=false
  [ "${1:-}" = --resume ] && resume=true && shift
  [ "${1:-}" = --replay ] && campaigns=false && shift
  pattern=${1:-}
  gallery=$PWD/examples/crates
  results=$PWD/target/gallery/results
  page=examples/crates/bugs.md
  list=$(grep -v '^#' "$gallery/gallery.tsv")
  mkdir -p "$results"
  wrong=0

  for adapter in "$gallery"/*.rs; do
    [ "$(wc -l <"$adapter")" -lt 150 ] || complain "$adapter has 150 lines or more"
  done

  rows=() ran=0
  while IFS=$'\t' read -r -u 3 package scenario cases expected enough good what; do
    [[ $package == *"$pattern"* ]] || continue
    crate=${package%%-[0-9]*} out=$results/$package-${scenario%%::*} found='' ran=1
    kept=$gallery/$package/${scenario%%::*}.toml
    echo "$package: $scenario (at $SECONDS s)"
    build "$package"
    if [[ $expected == holds* ]]; then
      if $campaigns; then must_hold; fi
      continue
    fi
    if $campaigns; then must_be_found; fi
    must_replay
    [[ -n $found && -f $kept ]] || continue
    row="| [$crate](https://crates.io/crates/$crate) | ${package#"$crate"-} | $what"
    rows+=("$row | 1 of $((cases / found)) | [$(size "$kept")](../..${kept#"$PWD"}) | $(evidence) |")
  done 3<<<"$list"
  [ $ran = 1 ] || complain "no package has '$pattern' in its name"

  if $campaigns && [ -z "$pattern" ] && [ $wrong -eq 0 ]; then
    # The text around the table stays.
    {
      sed '/^| crate | version |/,$d' "$page"
      echo '| crate | version | what breaks | found in | the smallest case | holds in |'
      echo '|---|---|---|---|---|---|'
      printf '%s\n' "${rows[@]}"
      sed '1,/^| crate | version |/d' "$page" | sed -n '/^$/,$p'
    } >"$page.new"
    mv "$page.new" "$page"
  fi
  exit $wrong
}

# Tests each release of examples/async-crates, or only those of CRATE.
#
# Usage: ci/check async-crates [CRATE]
check_async_crates() {
  CARGO_TARGET_DIR=$target/packages examples/async-crates/run.sh "$@"
}
