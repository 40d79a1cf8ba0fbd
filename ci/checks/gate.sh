# The gate, which every commit must pass. It changes no source file.

# Installs Ruff and mypy in $target/python, and tsc and ESLint beside the page's source.
install_linters() {
  [ -x "$target/python/bin/pip" ] || python3 -m venv "$target/python"
  "$target/python/bin/pip" install --quiet ruff==0.17.8 mypy==2.5.0 \
    -r examples/systems/python-workers/requirements.txt
  if ! node -e 'process.exit(parseInt(process.versions.node) < 26 ? 1 : 0)'; then
    need micromamba
    # shellcheck source=/dev/null
    source ci/checks/programs.sh
    PATH=$(release nodejs=26):$PATH
  fi
  (cd crates/search/html-report/web && npm ci --silent)
}

# Fastest first. Any warning fails.
check_lint() {
  cargo fmt --all --check
  cargo fmt --manifest-path fuzz/Cargo.toml --check
  rustfmt --edition 2024 --check tests/benchmarks/search/{src/main,fuzz/fuzzer,{tuning,unseen}/src/lib}.rs \
    tests/{benchmarks/stateright,systems/antithesis}/src/main.rs crates/linux/kernel/loader/main.rs tests/systems/programs/packaged.rs \
    examples/services/{redis-payments,postgres-transfers,raft-kv}/*/*.rs tests/benchmarks/service-search/{src/lib,tests/*/main}.rs \
    tests/benchmarks/{three-way/{src/bin,tests},axum-store/{src,tests}}/*.rs examples/async-crates/*/*.rs \
    tests/systems/allocators/{build,src/lib,tests/{je,mi}malloc}.rs examples/services/rumqttd/tests/*.rs tests/released/*.rs \
    examples/job-queues/apalis/adapter.rs examples/systems/sagas/*/{main,faults}.rs tests/systems/{coverage/trials,races/{races,oneshot_free},races/*/tests/*}.rs
  shellcheck .ci/run ci/check ci/*/*.sh tests/systems/images/{,*/}*.sh crates/linux/image/tests/tool.sh \
    examples/{async-crates,workflows,deposits,recipes,clusters,findings,job-queues/kit}/*.sh \
    examples/systems/{python-workers,sagas}/*.sh tests/conformance/{arm64,like-docker}/*.sh
  shellcheck --severity error --shell bash tests/systems/verdicts/*/*.sh tests/systems/{outages,clusters}/*.sh
  # The older directories cannot be reformatted, because their saved cases depend on their text.
  local saved=(tests/saved-systems/{clusters,journeys,no-recovery,requests,reset,statement})
  shellcheck --shell bash tests/saved-systems/{.,clusters,compose,dotenv,image,journeys,no-recovery,reset}/*.sh

  # The Python programs, against the types of their packages.
  local programs=(examples/{templates/{own-programs,maelstrom},deposits,systems/python-workers})
  programs+=(tests/systems/{antithesis,etcd,races,requests} tests/conformance/syscalls)
  programs+=(.github/scripts ci/cpu.py ci/tools examples/workflows/file_issues.py tests/benchmarks/three-way)
  # The adapters' types need their libraries, so the check `libraries` covers those.
  local tools=$target/python others=(examples/{recipes,job-queues,locks,findings,orders,s3}) directory
  others+=(tests/{systems/images,conformance/like-docker} crates/linux/system/src/config/compose "${saved[@]}")
  install_linters
  "$tools/bin/ruff" check --no-cache --config ci/ruff.toml "${programs[@]}" "${others[@]}"
  "$tools/bin/ruff" format --no-cache --config ci/ruff.toml --check "${programs[@]}" "${others[@]}"
  "$tools/bin/mypy" --strict --follow-untyped-imports --cache-dir "$tools/mypy" "${programs[@]}"
  "$tools/bin/ruff" check --no-cache --config ci/ruff.toml tests/systems/{verdicts,outages,clusters}
  "$tools/bin/ruff" format --no-cache --config ci/ruff.toml --check tests/systems/{verdicts,outages,clusters}
  grep -l '^from web import' tests/systems/verdicts/*/*.py |
    xargs "$tools/bin/mypy" --strict --cache-dir "$tools/mypy" tests/systems/verdicts/web.py
  for directory in examples/{job-queues/kit,locks/kit,findings,orders} tests/{conformance/like-docker,systems/outages} \
    tests/systems/{clusters,images/{systems,python}} crates/linux/system/src/config/compose "${saved[@]}"; do
    "$tools/bin/mypy" --strict --cache-dir "$tools/mypy" "$directory"
  done
  "$tools/bin/mypy" --strict --ignore-missing-imports --cache-dir "$tools/mypy" examples/s3

  # The page's TypeScript: types, lints, and whether the committed bundle matches its source.
  (cd crates/search/html-report/web && npm run --silent check)
  crates/search/html-report/web/node_modules/.bin/eslint --config crates/search/html-report/web/eslint.config.js \
    --rule 'no-undef: off' --max-warnings 0 examples/{job-queues,locks}/*/*.mjs examples/s3/*.mjs tests/systems/images/node/*.mjs

  # The fuzz targets are a workspace of their own, with their own lock file.
  cargo metadata --manifest-path fuzz/Cargo.toml --locked --format-version 1 >/dev/null
  for file in fuzz/{fuzz_targets,parsers}/*.rs; do
    grep -qF "../../../$file" tests/support/typecheck/Cargo.toml || fail "add $file to tests/support/typecheck"
  done

  # The loader is compiled by the kernel's build script, so cargo does not lint it.
  [ "$(uname -m)" != x86_64 ] || clippy-driver --edition 2024 --emit metadata \
    -o "$work/loader.rmeta" -C panic=abort -D warnings crates/linux/kernel/loader/main.rs

  # One run also covers the benchmarks, the planted bugs, the fuzz targets and the templates' sources.
  local features=cli/real,cli/on-demand,tribunal/real,observe/trial,tests/engines
  cargo clippy --workspace --all-targets --locked \
    --features "$features,tests/copies,programs/stack,typecheck/programs" -- -D warnings
  RUSTDOCFLAGS='-D warnings' cargo doc --workspace --no-deps --lib \
    --features "$features" --locked
  python3 ci/tools/count_names.py "$target/doc"

  # The madsim engine, and the stand-ins for platforms without the simulated kernel. The flag
  # changes every crate, so this needs a directory of its own.
  RUSTFLAGS='--cfg madsim' cargo check --package tribunal --no-default-features --locked \
    --features services,stores --target-dir "$target/madsim"

  # A fuzz target's build has no features.
  cargo check --package tribunal --no-default-features --locked
}

# `lint` has all of Tribunal's features on. This is the build that most users start with.
check_template() {
  enter_copy examples/templates/own-service
  cargo check --all-targets --config profile.dev.debug=false
}

# Other projects' histories are not in this repository. Without them their tests are ignored.
check_test() {
  # The README's commands, word for word.
  cargo test
  cargo test --workspace

  # The ignored tests are slow, or need what `.ci/run` installs. It cannot grant the right to mount.
  # The check `verdicts` has those that are marked as nightly.
  local skipped=('[unavailable' '[nightly')
  if ! unshare -mpf --mount-proc true 2>/dev/null; then
    skipped+=(processes::containers::)
    skip_part 'the comparisons with a real container need root, and the right to mount'
  fi
  cargo test --workspace --tests -- --ignored "${skipped[@]/#/--skip=}"

  local listed
  listed=$(cargo test --workspace --test expected -- --list --ignored --format terse)
  [[ $listed != *': test'* ]] || skip_part 'no third-party histories in ../shared or TRIBUNAL_SHARED'
}

# Runs the templates and the documents of the last release against this checkout. A documented break
# goes into tests/released/upgrade.patch, which this first applies to them.
check_released() {
  [ "$(uname -m)" = x86_64 ] || skip 'needs x86-64'
  need /usr/bin/python3
  [ "$(git rev-parse --is-shallow-repository)" = false ] || skip 'needs a clone with its history'
  # shellcheck source=/dev/null
  source ci/checks/release.sh
  local release=$work/release
  unpack_release "$release"

  # Their commands, and the settings in their guides.
  RELEASE_DIRECTORY=$release step cargo test --workspace --test documents -- --include-ignored \
    every_command_runs a_check_covers_every_block

  step python3 -B ci/tools/released.py "$release"

  local tribunal=$target/debug/tribunal templates=$release/examples/templates
  finds "$tribunal" test "$templates/own-programs" --first --no-shrink
  step "$tribunal" test "$templates/maelstrom" --seeds 4
}

# The tests on the real kernel depend on the host and its load, so they run at night.
check_linux() {
  [ "$(uname -m)" = x86_64 ] || skip 'needs x86-64'
  cargo test --workspace --test linux -- --skip ::real
}

# Runs the tests of services, stores and programs with the trap that arm64 uses. Only the stepping of
# closures needs dispatch.
check_seccomp() {
  [ "$(uname -m)" = x86_64 ] || skip 'needs x86-64'
  local filtered=(python3 ci/tools/without.py dispatch)
  "${filtered[@]}" cargo test --workspace --no-fail-fast \
    --test={simulation,conformance,service,store,store_template,readme} -- --skip=instructions::

  # The template of programs has its bug, and a case is the same run under either trap.
  cargo build --bin tribunal
  local tribunal=$target/debug/tribunal
  "$tribunal" init --programs "$work/own"
  finds "${filtered[@]}" "$tribunal" test "$work/own" --repros "$work/own/tests/repros"
  "$tribunal" replay "$work"/own/tests/repros/*/*.toml >"$work/report" || true
  if ! grep -q reproduces "$work/report" || grep -q 'a different run' "$work/report"; then
    fail "the traps give different runs: $(<"$work/report")"
  fi

  # Without any trap, a test has no verdict unless it opts in.
  local untrapped=(python3 ci/tools/without.py 'dispatch,seccomp' cargo test --workspace) name
  untrapped+=(--test={readme,store_template})
  for name in tickets_count_up{,_without_crashes} example::synced_records_survive; do
    ! "${untrapped[@]}" -- --exact "$name" &>"$work/report" || fail "$name passes without a trap"
    grep TRIBUNAL_ALLOW_UNTRAPPED "$work/report"
    TRIBUNAL_ALLOW_UNTRAPPED=1 "${untrapped[@]}" -- --exact "$name"
  done
}

# A correct protocol holds on madsim, a naive one is caught, and its saved case replays there.
check_madsim() {
  cargo build --bin tribunal
  local tribunal=$target/debug/tribunal
  # These few cases would not repay an optimised build of the worker.
  unset CARGO_PROFILE_DEV_OPT_LEVEL
  cd "$work"

  step "$tribunal" explore two_phase_commit --engine madsim --seeds 200
  finds "$tribunal" explore naive::single_server --engine madsim --seeds 200 --repros found

  local cases=(found/naive/single_server/*.toml)
  grep -qx 'engine = "madsim"' "${cases[0]}" || fail 'the saved case does not name its engine'
  finds "$tribunal" replay --once "${cases[0]}"
}

check_postgres() {
  [ "$(uname -m)" = x86_64 ] || skip 'needs x86-64'
  need /usr/lib/postgresql
  cargo test --workspace --features programs/stack \
    --test stack -- commits_survive --nocapture
}

has_compose() { { docker compose version || docker-compose version; } 2>&1 | grep 'Compose version'; }

# Puts Compose on the PATH, if it is missing and micromamba is there to get it.
find_compose() {
  if ! has_compose && type -P micromamba >/dev/null; then
    # shellcheck source=/dev/null
    source ci/checks/programs.sh
    PATH=$(release docker-compose):$PATH # Debian 12 has only version 1
  fi
}

# The directories of tests/saved-systems, with the program that `cargo test` has built.
check_saved() {
  [ "$(uname -m)" = x86_64 ] || skip 'needs x86-64'
  need /usr/lib/postgresql /usr/bin/{curl,node,python3} busybox cc
  cargo test --workspace --test={saved_plain,saved_closure}
  cargo build --bin tribunal
  find_compose
  export TRIBUNAL_CACHE=$work/cache
  cp -R tests/saved-systems "$work"
  cd "$work/saved-systems"
  ./image.sh busybox.tar
  cc -pthread instruction/counter.c -o instruction/counter

  local tribunal=$target/debug/tribunal case system
  for case in {*,requests/*,journeys/*,clusters/*}/tests/repros/*/*.toml; do
    system=${case%/tests/repros/*}
    if [ -e "$system/compose.yaml" ] && ! has_compose; then
      skip_part "$system needs Docker Compose 2 or micromamba"
      continue
    fi
    # This case has drifted, and the refitted one beside it replaces it.
    if [[ $case == compose/*/1c74b3b9.toml ]]; then
      { "$tribunal" replay --once "$case" || [ $? = 2 ]; } | grep drifted
      continue
    fi
    # Another signature gives exit code 2. Without `--once`, a similar case could fail instead.
    finds "$tribunal" replay --once "$case"
  done

  # A whole signature in `ignore` must match. The second search shows that it was needed.
  step "$tribunal" test requests/ignore
  # Its own seven seeds end within the cases of its second write, which makes the verdict unknown.
  step "$tribunal" test --seeds 12 journeys/ignore
  for system in {requests,journeys}/ignore; do
    sed -i '/^ignore = /d' "$system/tribunal.toml"
    finds "$tribunal" test --first --no-shrink "$system"
  done

  # The cases of cargo's runner replay in a fresh checkout, and the runner finds them by name.
  cd runner
  export CARGO_TARGET_DIR=$PWD/target
  local cases=(tests/repros/cargo-test/*/*/*.toml)
  for case in "${cases[@]}"; do finds "$tribunal" replay --once "$case"; done

  CARGO_TARGET_X86_64_UNKNOWN_LINUX_GNU_RUNNER="$tribunal test --" \
    cargo test &>"$work/report" || true
  for case in "${cases[@]}"; do
    grep -F "$case" "$work/report" || fail "the runner does not run $case: $(<"$work/report")"
  done
}

# Usage: ci/check like-docker [PROJECT]...
check_like_docker() {
  [ "$(uname -m)" = x86_64 ] || skip 'needs x86-64'
  need python3 busybox
  find_compose
  has_compose >/dev/null || skip 'needs Docker Compose 2 or micromamba'
  cargo build --bin tribunal
  python3 -B tests/conformance/like-docker/run.py simulate --tribunal "$target/debug/tribunal" "$@"
}

check_workflows() { python3 -B ci/tools/test_workflows.py; }

# Uses the program that `cargo test` has built, which `cargo run` must reuse. `cargo test` itself has
# samples of documents, power-cut, programs and search.
check_samples() {
  cargo test --quiet --no-run
  cargo build --bin tribunal --message-format json >"$work/built"
  if grep '"fresh":false' "$work/built" | cut -d '"' -f 8 | grep .; then
    fail "a dev-dependency enables more features of these: add them to cli's feature shared-build"
  fi
  # The tour may compile nothing but itself.
  cargo build --bin tour --message-format json >"$work/built"
  if grep '"fresh":false' "$work/built" | cut -d '"' -f 8 | grep -v '/crates/catalog/tour#'; then
    fail 'the tour does not share its build of these with the tests'
  fi
  step cargo run --bin tour
  # The README's seed must still fail. Its test expects that, and so passes.
  TRIBUNAL_SEED=0x2 cargo test --test readme -- --exact tickets_count_up --nocapture | grep VIOLATED
  # `cargo install` selects only `cli`, and may compile only one small crate differently.
  features() { cargo tree "$@" --edges no-dev --prefix none --no-dedupe --format '{p} {f}' | sort -u; }
  features --workspace >"$work/workspace"
  features --package cli >"$work/installed"
  if comm -13 "$work/workspace" "$work/installed" | grep -v '^engine-madsim '; then
    fail "the workspace enables more features of these: add them to cli's feature shared-build"
  fi
  local tribunal=$target/debug/tribunal
  step "$tribunal" explore register two_phase_commit --campaign 0x5eed --seeds 2000 \
    --out "$work/results.jsonl"
  step "$tribunal" power register --mutants drop_force --seeds 2000 --campaigns 1
  step "$tribunal" view c5538e8b --out "$work/case.html" </dev/null
  finds "$tribunal" check crates/checking/check/tests/histories/overwritten.edn --model cas-register \
    --html "$work/history.html"
  [[ -s $work/case.html && -s $work/history.html ]] || fail 'a page is missing'
}

# Clippy goes first, because what it rewrites still has to be formatted.
check_fix() {
  cargo clippy --fix --allow-dirty --allow-staged --workspace --all-targets
  cargo fmt --all
}
