#!/usr/bin/env bash
# Runs the documents' commands that need a long build. The gate and the other scripts run the rest,
# and crates/cli/tests/documents.rs checks that none is missing.
#
# Needs cargo-nextest, cargo-fuzz, cargo-llvm-cov, gdb and GNU parallel: `--install` gets them.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
export CI="${CI:-true}"
export CARGO_INCREMENTAL="${CARGO_INCREMENTAL:-0}"

if [ "${1:-}" = --install ]; then
  sudo apt-get update
  sudo apt-get install --yes --no-install-recommends gdb parallel
  rustup component add clippy rustfmt llvm-tools
  cargo nextest --version >/dev/null 2>&1 || cargo install cargo-nextest --locked
  cargo fuzz --version >/dev/null 2>&1 || cargo install cargo-fuzz --locked
  cargo llvm-cov --version >/dev/null 2>&1 || cargo install cargo-llvm-cov --locked
fi

room=$(mktemp -d)
trap 'rm -rf "$room"' EXIT
export BROWSER=true # opens nothing
step() {
  printf '\n== %s\n' "$*"
  "$@"
}
# A command that must find a violation.
finds() {
  local code=0
  step "$@" || code=$?
  [ "$code" = 1 ]
}

# The workspace.
step cargo build --release --timings
tribunal=$PWD/target/release/tribunal
step cargo run --release
step cargo bench -p benches --bench facts
step cargo bench -p benches --bench speed
step cargo bench -p benches --bench speed -- curve
step cargo bench -p check --bench scaling
step cargo bench -p benches --bench peers
step cargo bench -p benches --bench loopback
DIFFERENTIAL_HISTORIES=10000 step cargo test --release -p checkers --features long-tests --test differential
step cargo run --release -p tests --features copies --example mutants -- A1
finds cargo run -p check -- crates/check/tests/histories/overwritten.edn --model cas-register
step cargo run -p observe --features trial --example own_server -- --time 10s || [ $? = 1 ]
step cargo test -p clocks
step cargo test -p placement --test trial
step cargo test -p registry --test scenarios cost
step cargo test -p protocols
step cargo test -p mutants
step cargo doc -p tribunal --no-deps --open

# The tutorials, with their output.
step cargo test -p cli --features long-tests --test documents tutorials

# Shards in parallel: the command from docs/guides/ci.md, with fewer cases.
mkdir "$room/bin"
ln -s "$tribunal" "$room/bin/tribunal"
(
  cd "$room"
  PATH=$room/bin:$PATH
  step parallel tribunal explore bank --seeds 7000 --shard '{}/7' --out 'shard-{}.jsonl' \
    ::: 1 2 3 4 5 6 7
  step tribunal merge shard-*.jsonl
)

# A user's packages.
"$tribunal" init "$room/my-protocol"
"$tribunal" init --service "$room/my-service"
export CARGO_TARGET_DIR=$room/target
(
  cd "$room/my-protocol"
  step cargo run -- list
  step cargo test careless -- --nocapture
  TRIBUNAL_SEED=0x29 cargo test no_money -- --nocapture
  step cargo nextest run
  step cargo run --release -- explore transfers --seeds 2000
  finds cargo run --release -- explore transfers --mutant persist_instead_of_force
  saved=$(find target/tribunal/repros -name '*.toml' -print -quit)
  id=$(basename "$saved" .toml)
  finds cargo run --release -- replay "$id"
  finds cargo run -- replay "$id"
  step cargo run -- view "$id"
  line=$(grep -n 'fn on_request' src/lib.rs | cut -d: -f1)
  cargo run -- debug "$id" -- -batch -ex "break $PWD/src/lib.rs:$((line + 1))" -ex run -ex 'info args' |
    grep '^request = '
  finds cargo run -- shrink --refit "$saved"
  step cargo llvm-cov run --show-missing-lines -- explore transfers --seeds 20000
  step cargo llvm-cov --html
  step cargo fuzz run --sanitizer none transfers -- -len_control=0 -max_total_time=60
  # The fuzzer finds a planted bug, and both commands replay its repro.
  sed -i 's/careful: true/careful: false/' fuzz/fuzz_targets/transfers.rs
  finds cargo fuzz run --sanitizer none transfers -- -len_control=0 -max_total_time=60
  saved=$(find target/tribunal/repros/naive -name '*.toml' -print -quit)
  finds cargo run -- replay "$saved"
  finds cargo fuzz run --sanitizer none transfers "$saved"
)
(cd "$room/my-service" && step cargo test early -- --nocapture)
(cd examples/own-service-axum && step cargo test lost_update -- --nocapture)
(cd examples/payments && step cargo test check_then_act -- --nocapture)

# Published crates: the results page, then the guide with its own manifest.
(
  cd examples/crates/omnipaxos-0.2.3
  finds cargo run -- explore omnipaxos --seeds 2000
  finds cargo run -- replay omnipaxos.toml
)
git clone --quiet . "$room/tribunal"
mkdir "$room/on-trial"
sed -n '/^# Cargo.toml$/,/^tribunal = /p' docs/guides/published-crates.md >"$room/on-trial/Cargo.toml"
(
  cd "$room/on-trial"
  mkdir src && cp ../tribunal/examples/crates/yrs.rs src/main.rs
  finds cargo run -- explore yrs --seeds 1000 --repros tests/repros
  sed -i 's/=0.24.0/=0.25.0/' Cargo.toml
  step cargo run -- replay tests/repros/yrs/*.toml
)

# This one changes source files, so it gets the clone.
(cd "$room/tribunal" && step ci/fix.sh)
