# Checks that search cases which nobody has tried.

# Tracing comparisons helps the parsers' targets, but only slows those of protocols. So there are two
# builds. The protocols' flags are those of the README, and of the command that a finding prints.
protocol_flags=(-O --sanitizer none --no-trace-compares)
parser_flags=(--sanitizer none --no-default-features --features 'parsers,catalog,systems'
  --target-dir target/fuzz-parsers)
mapfile -t protocol_targets < <(basename --suffix .rs fuzz/fuzz_targets/*.rs)
mapfile -t parser_targets < <(basename --suffix .rs fuzz/parsers/*.rs)

# Prints a campaign's unexpected violations from its JSON lines: as table rows, or with `saved` as the
# paths of their repros. Truncated lines are skipped.
unexpected() {
  jq -nrR --arg what "$1" --arg again "${3:-}" --arg kept "$out/repros/" '
    def text: gsub("[[:cntrl:]]"; " ") | gsub("(?<c>[^[:alnum:] ])"; "&#\(.c | explode[0]);");
    [inputs | fromjson?] as $lines
    | $lines[] | select(.kind == "report" and .verdict == "violated" and (.expected | not))
    | .scenario as $name | .findings[] | .signature as $signature
    | ([$lines[] | select(.kind == "repro" and .scenario == $name and .signature == $signature)]
       | .[0].saved) as $saved
    | if $what == "saved" then
        $saved // empty
      else
        (if $saved then "replay \($kept + ($saved | ltrimstr("target/tribunal/repros/")) | @sh)"
         else "explore \($name) \($again) --seed \(.seed)" end) as $command
        | "| \($name) | `\(.seed)` | `\(.digest)` | \($signature | text)"
          + " | `cargo run --release -- \($command)` |"
      end' "$2"
}

# Prints a campaign's number of cases and scenarios.
tally() {
  [ -f "$1" ] || { echo 'no results' && return; }
  jq -nRr '[inputs | fromjson? | select(.kind == "report")]
    | if length == 0 then "no results"
      else "\(map(.cases) | add) cases of \(length) scenarios, strategy \(.[0].strategy)" end' "$1"
}

# Runs one campaign on an engine, over all scenarios or the named ones. The budget is per scenario.
# Without names, `explore` exits with 0 if every verdict is as expected, so exhibits may fail.
campaign_of() {
  local name=$1 each=$2 engine=$3 results=$out/$1.jsonl log=$out/$1.log known=${#found[@]} code stream rows
  shift 3
  # `--campaign` takes a number, so hash the name.
  stream=0x$(printf '%s' "$name" | sha256sum | cut -c 1-16)
  printf '== campaign %s (%s) on %s, %s s per scenario\n' "$name" "$stream" "$engine" "$each"
  # SIGINT makes a campaign report its results; if it ignores that, it has hung. The margin allows
  # for shrinking, which the budget does not include.
  timeout --signal=INT --kill-after=60 "$((each * scenarios * 2 + 300))" \
    target/campaign/tribunal explore "$@" --engine "$engine" --budget "${each}s" \
    --campaign "$stream" --json --out "$results" >"$log" 2>&1
  code=$?
  searched+=("campaign \`$name\`, number \`$stream\`, on $engine: $(tally "$results")")
  if [ $code -ne 0 ] && [ -f "$results" ]; then
    mapfile -t rows < <(unexpected rows "$results" "--engine $engine --campaign $stream")
    found+=("${rows[@]}")
    unexpected saved "$results" | while IFS= read -r case; do
      install -D -m 644 "$case" "$out/repros/${case#target/tribunal/repros/}"
    done
  fi
  case $code in
    0) ;;
    1) [ "${#found[@]}" -gt "$known" ] ||
      found+=("| see \`$name.log\` | | | exit 1 without a violation in its results | \`cargo run --release -- explore --engine $engine --campaign $stream --budget ${each}s\` |") ;;
    2) vacuous+=("campaign \`$name\`: a verdict is unknown: see \`$name.jsonl\`") ;;
    124 | 137) broken+=("campaign \`$name\` timed out: see \`$name.log\`") ;;
    *) broken+=("campaign \`$name\` exited with code $code: see \`$name.log\`") ;;
  esac
}

# Runs campaigns for `search` seconds, in slices of at most ten minutes so that a tool failure loses
# little. Stops after three such failures. Of every four slices, one uses `madsim` and one `real`.
# Those run only correct scenarios, because they are too slow to catch every exhibit. A short search
# has shorter slices, so that it reaches every engine too.
campaigns() {
  local end slice each sample longest=$((search < 2400 ? search / 4 : 600))
  target/campaign/tribunal list >"$out/list.txt" 2>&1 ||
    broken+=("\`tribunal list\` ended $?: see \`list.txt\`")
  # Exhibits stop at their first violation, so they take almost no time.
  mapfile -t holding < <(awk '/^$/ { exit } $2 == "holds" { print $1 }' "$out/list.txt")
  scenarios=${#holding[@]}
  [ "$scenarios" -gt 0 ] || scenarios=1
  [ "$longest" -ge "$scenarios" ] || longest=$scenarios
  # Builds the madsim worker outside the search's time. If that fails, so does its slice.
  build madsim.log target/campaign/tribunal explore "${holding[@]}" --engine madsim --seeds 1
  end=$((SECONDS + search))
  for ((slice = 1; slice <= minutes && ${#broken[@]} < 3; slice++)); do
    each=$((end - SECONDS < longest ? end - SECONDS : longest))
    each=$((each / scenarios))
    [ $each -gt 0 ] || break
    case $((slice % 4)) in
      3) campaign_of "$campaign-$slice" "$each" madsim "${holding[@]}" ;;
      0)
        # A scenario needs about 15 seconds here whatever its budget, so a short slice takes a sample.
        mapfile -t sample < <(shuf --echo "${holding[@]}" --head-count $((each * scenarios / 15)) \
          --random-source <(yes "$(sha256sum <<<"$campaign-$slice")"))
        campaign_of "$campaign-$slice" "$each" real "${sample[@]}"
        ;;
      *) campaign_of "$campaign-$slice" "$each" heap ;;
    esac
  done
}

# Prints the command that a protocol's target has given for its finding, if this log has one.
replay_command() { sed -n '/^  replay   /{s///p;q}' "$1"; }

# Runs one fuzz target. AddressSanitizer is off: the targets run almost no unsafe code of ours, and it
# makes them three times as slow and needs a nightly compiler. libFuzzer's exit code is the same for a
# finding and a failed start, so its artifacts are used to tell them apart.
fuzz() {
  local target=$1 seconds=$2 log=$out/fuzz/$1.log code input rerun finds flags=("${parser_flags[@]}") options=()
  local corpora=("target/fuzz-corpus/$target") # new inputs go to the first, not into the tree
  [ ! -d "fuzz/corpus/$target" ] || corpora+=("fuzz/corpus/$target")
  if [ -f "fuzz/fuzz_targets/$target.rs" ]; then # earlier inputs would only repeat their cases
    flags=("${protocol_flags[@]}") options=(-len_control=0 -entropic=0) corpora=("$work/corpus/$target")
  fi
  printf '== fuzz %s, %s s\n' "$target" "$seconds"
  mkdir -p "$out/fuzz/$target" "${corpora[0]}"
  # The timeout for one input allows a minute for shrinking.
  FUZZ_REPROS=$out/repros cargo fuzz run "${flags[@]}" "$target" "${corpora[@]}" -- "${options[@]}" \
    -max_total_time="$seconds" -timeout=180 -artifact_prefix="$out/fuzz/$target/" >"$log" 2>&1
  code=$?
  fuzzed+=("\`$target\`: $(grep -E '^Done [0-9]+ runs' "$log" || echo "stopped early")")
  [ $code -ne 0 ] || return 0
  finds=0
  for input in "$out/fuzz/$target"/*; do
    [ -f "$input" ] || continue
    finds=$((finds + 1))
    # A protocol's repro is shrunk, and survives changes to its scenario, so prefer it to the input.
    rerun=$(replay_command "$log")
    found+=("| fuzz target \`$target\` | | | $(basename "$input") | \`${rerun:-cargo fuzz run ${flags[*]} $target $input}\` |")
  done
  [ $finds -gt 0 ] || broken+=("fuzz target \`$target\` exited with code $code and left no input: see \`fuzz/$target.log\`")
}

# Says what is being built and where its log is, because each build takes minutes.
build() {
  local log=$out/$1
  shift
  printf '== %s (log: %s)\n' "$*" "$log"
  "$@" >"$log" 2>&1
}

# Builds the fuzz targets, and installs cargo-fuzz if necessary.
fuzz_ready() {
  if ! cargo fuzz --version >/dev/null 2>&1 &&
    ! build fuzz/install.log cargo install cargo-fuzz --locked; then
    broken+=("cargo-fuzz could not be installed: see \`fuzz/install.log\`") && return 1
  elif ! build fuzz/build.log cargo fuzz build "${parser_flags[@]}" ||
    ! build fuzz/build.log cargo fuzz build "${protocol_flags[@]}"; then
    broken+=("the fuzz targets do not build: see \`fuzz/build.log\`") && return 1
  fi
}

section() {
  local title=$1
  shift
  [ $# -gt 0 ] || return 0
  printf '\n## %s\n\n' "$title"
  printf -- '- %s\n' "$@"
}

report() {
  printf '# Nightly search %s\n\n%s minutes on commit %s, from %s.\n' "$campaign" "$minutes" \
    "$(git rev-parse HEAD 2>/dev/null || echo unknown)" "$began"
  printf '\n## Failures\n\n'
  if [ ${#found[@]} -eq 0 ]; then
    echo 'No unexpected failures.'
  else
    printf '| scenario | seed | digest | signature | rerun |\n|---|---|---|---|---|\n'
    printf '%s\n' "${found[@]}"
  fi
  mapfile -t cases < <(find "$out/repros" -type f -name '*.toml' | sort)
  cases=("${cases[@]/#/\`cargo run --release -- replay }")
  section 'Saved cases' "${cases[@]/%/\`}"
  section 'Inconclusive' "${vacuous[@]}"
  section 'Tool errors' "${broken[@]}"
  section 'Searched' "${searched[@]}" "${fuzzed[@]}"
}

# Usage: ci/check seeds [--minutes M] [--campaign C] [--out DIR]
#
#   --minutes M    the time to search, in whole minutes, excluding builds (default: 60)
#   --campaign C   the name from which seeds are derived; the same name gives the same cases
#                  (default: the current date and time)
#   --out DIR      the directory for report.md, logs and failing cases
#                  (default: target/nightly/C); it must not contain an earlier report
#
# The corpora of the parsers' fuzz targets are kept between runs, in target/fuzz-corpus.
#
# Exit codes: 0 no unexpected failure · 1 a failure was found · 2 a campaign was inconclusive · 64
# usage error · 70 a tool failed · 74 DIR is not writable. 1 takes precedence over 70, and 70 over 2.
check_seeds() {
  provision apt-get install jq
  need jq
  set +e # a failure goes into the report

  local minutes=60 campaign='' out=''
  while [ $# -gt 0 ]; do
    [[ $1 =~ ^--(minutes|campaign|out)$ ]] || fail "unknown argument $1" 64
    [ $# -ge 2 ] || fail "$1 needs a value" 64
    declare "${1#--}=$2" && shift 2
  done
  [[ $minutes =~ ^[1-9][0-9]{0,4}$ ]] || fail "--minutes takes a whole number from 1 to 99999, not '$minutes'" 64
  campaign=${campaign:-night-$(date -u +%Y%m%d-%H%M%S)}
  [[ $campaign =~ ^[A-Za-z0-9._-]+$ ]] || fail "--campaign takes letters, digits, '.', '_' and '-', not '$campaign'" 64
  out=${out:-target/nightly/$campaign}
  [ ! -e "$out/report.md" ] || fail "$out already contains a report" 64
  mkdir -p "$out/repros" "$out/fuzz" || exit 74

  # The lines of the report's sections.
  found=() searched=() fuzzed=() vacuous=() broken=()
  began=$(date -u +%Y-%m-%dT%H:%M:%SZ)
  if build build.log cargo build --profile campaign --bin tribunal --features cli/real --locked; then
    search=$((minutes * 60))
    local per_protocol=0 per_parser=0 name
    if fuzz_ready; then
      # The protocols' targets share a third of the night, and the parsers' a sixth.
      per_protocol=$((search / (3 * ${#protocol_targets[@]})))
      per_parser=$((search / (6 * ${#parser_targets[@]})))
      search=$((search / 2))
    fi
    campaigns
    # To libFuzzer, 0 seconds means no limit.
    for name in "${protocol_targets[@]}"; do [ $per_protocol = 0 ] || fuzz "$name" $per_protocol; done
    for name in "${parser_targets[@]}"; do [ $per_parser = 0 ] || fuzz "$name" $per_parser; done
  else
    broken+=("the build failed: see \`build.log\`")
  fi

  report >"$out/report.md" || exit 74
  cat "$out/report.md"
  printf '\nreport  %s\n' "$out/report.md"

  if [ ${#found[@]} -gt 0 ]; then exit 1; fi
  if [ ${#broken[@]} -gt 0 ]; then exit 70; fi
  if [ ${#vacuous[@]} -gt 0 ]; then exit 2; fi
}

# A protocol's target must find its canary within this time, and shrink and save the case. The command
# that it prints must replay that, and so must the command line. Usage: catch_canary TARGET SECONDS
catch_canary() {
  local name=$1 seconds=$2 dir=$work/$1 began=$SECONDS repro replay
  mkdir -p "$dir/corpus"
  printf '\n== the canary of %s\n' "$name"
  if FUZZ_CANARY=1 FUZZ_REPROS=$dir/repros cargo fuzz run "${protocol_flags[@]}" "$name" "$dir/corpus" \
    -- -max_total_time="$seconds" -artifact_prefix="$dir/" >"$dir/log" 2>&1; then
    tail -5 "$dir/log"
    fail "$name did not find its canary in $seconds s"
  fi
  echo "the fuzzer took $((SECONDS - began)) s"

  repro=$(sed -n 's/^  saved    //p' "$dir/log")
  [ -f "$repro" ] || { tail -20 "$dir/log" && fail "$name ended without a saved case"; }
  grep -m1 '^signature' "$repro"
  grep -m1 ' shrunk to ' "$dir/log" || fail "$name did not shrink its case"

  # cargo-fuzz exits with 1 after any error, so look for the verdict too.
  replay=$(replay_command "$dir/log")
  if bash -c "$replay" >"$dir/replay.log" 2>&1 || ! grep -m1 VIOLATED "$dir/replay.log"; then
    tail -20 "$dir/replay.log"
    fail "this does not replay the case: $replay"
  fi
  finds cargo run --locked --quiet -- replay "$repro" || fail "the repro of $name does not replay"
}

# Usage: ci/check fuzz-canary [SECONDS]
# Each target in fuzz/fuzz_targets must find its canary in this time (default: 60).
check_fuzz_canary() {
  local seconds=${1:-60} name
  [[ $seconds =~ ^[1-9][0-9]{0,3}$ ]] || fail "SECONDS takes a number from 1 to 9999, not $seconds" 64
  cargo fuzz --version >/dev/null 2>&1 || provision cargo install cargo-fuzz --locked
  need cargo-fuzz

  cargo fuzz build "${protocol_flags[@]}" || exit 70
  for name in "${protocol_targets[@]}"; do catch_canary "$name" "$seconds"; done

  # The README's command, word for word. Without its canary, the target finds nothing.
  mkdir "$work/corpus"
  step cargo fuzz run -O --sanitizer none --no-trace-compares crashes "$work/corpus" -- -runs=100
}
