#!/usr/bin/env bash
# Tests users' packages: the templates of `tribunal init` and the example services build and pass,
# also with an installed `tribunal`. Each builds Tribunal again, so this is not part of the gate.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
export CI="${CI:-true}"
export CARGO_INCREMENTAL="${CARGO_INCREMENTAL:-0}"

room=$(mktemp -d)
export XDG_CACHE_HOME=$room/cache
trap 'rm -rf "$room"' EXIT
cargo run -- init "$room/my-protocol"
cp Cargo.lock "$room/my-protocol" # the versions that are built here
(cd "$room/my-protocol" && time cargo test)
(cd "$room/my-protocol" && time cargo run -- explore --engine madsim --seeds 300 transfers)

# The examples share one target folder, so that dependencies are built once.
export CARGO_TARGET_DIR="$room/target"
for service in own-service own-store own-service-axum payments bore sqlite tonic; do
  (cd "examples/$service" && time cargo test)
done
(cd examples/own-store && cargo test torn -- --nocapture)
unset CARGO_TARGET_DIR

# A store with a bug saves a case, which the command line replays, draws and exports.
cargo run -- init --store "$room/my-store"
cp Cargo.lock "$room/my-store"
sed -i 's/file.sync_data()/file.flush()/' "$room/my-store/src/lib.rs"
status=0
(cd "$room/my-store" && CI='' cargo test synced) || status=$?
[ "$status" = 101 ]
saved=$(find "$room/my-store/tests/repros" -name '*.toml')
cargo run -- replay "$saved" || status=$?
[ "$status" = 1 ]
cargo run -- view "$saved" --out "$room/store.html"
cargo run -- export "$saved" "$room/crashed"
[ -f "$room/crashed/wal" ]

# Adds a trial of `machine.run` to a package, which needs the loader to be built from its dependency.
add_program_trial() {
  sed -i -E '/^tribunal = /s/features = \[/&"services", /' "$1/Cargo.toml"
  cp tests/programs/packaged.rs "$1/tests/program.rs"
}

# A program installed from git must have all engines and write packages that build, even after cargo
# has deleted its clone.
git clone --quiet --bare . "$room/tribunal.git"
cargo install --git "file://$room/tribunal.git" --locked --root "$room/installed" cli
installed=$room/installed/bin/tribunal
home=${CARGO_HOME:-$HOME/.cargo}
rm -rf "$home"/git/checkouts/tribunal-*
"$installed" explore bank --engine madsim --seeds 100
"$installed" init "$room/from-git"
cp Cargo.lock "$room/from-git"
add_program_trial "$room/from-git"
(cd "$room/from-git" && cargo test)

# The same goes for a program installed from a registry. A local registry stands in for crates.io,
# with the crates and the index that `cargo package` writes.
index=$room/index
commit() {
  git -C "$index" add --all
  git -C "$index" -c user.name=ci -c user.email=ci@localhost commit --quiet --message "$1"
}
git init --quiet "$index"
echo "{\"dl\": \"file://$room/packed/package/{crate}-{version}.crate\"}" > "$index/config.json"
commit "No crate yet"
ci/stage.sh "$room/stage" local
mkdir "$room/stage/.cargo"
printf '[registries.local]\nindex = "file://%s"\n' "$index" > "$room/stage/.cargo/config.toml"
(
  cd "$room/stage"
  mapfile -t crates < <(grep -hm1 '^name = ' crates/{.,catalog}/*/Cargo.toml | cut -d'"' -f2)
  cargo package --quiet --no-verify --allow-dirty --registry local --target-dir "$room/packed" \
    "${crates[@]/#/--package=}"
)
cp -r "$room/packed/package/tmp-registry/index/tr" "$index"
commit "Every crate"
rm -rf "$room/stage"
cargo install --index "file://$index" --locked --root "$room/published" tribunal-cli
published=$room/published/bin/tribunal
"$published" explore bank --engine madsim --seeds 100
status=0 # a planted bug is found
"$published" explore two_phase_commit --mutant A1 --seeds 1000 || status=$?
[ "$status" = 1 ]
"$published" init "$room/from-registry"
add_program_trial "$room/from-registry"
(cd "$room/from-registry" && cargo test)
