#!/usr/bin/env bash
# Tests each release in releases.tsv, or those of one crate. Usage: run.sh [CRATE]
set -euo pipefail

here=$(cd "$(dirname "$0")" && pwd)
tribunal=$(realpath "$here/../../crates/tribunal")
rows=$(awk -v crate="${1-}" 'NR > 1 && (crate == "" || $1 == crate)' "$here/releases.tsv")
[[ $rows ]] || { echo "releases.tsv has no crate '$1'" >&2; exit 2; }

CARGO_TARGET_DIR=$(realpath -m "${CARGO_TARGET_DIR:-$(mktemp -d)}")
export CARGO_TARGET_DIR
work=$CARGO_TARGET_DIR/async-crates
mkdir -p "$work"

# Makes a fresh copy, without saved cases, in which the crate's package has this release.
copy_with_release() {
    local crate=$1 release=$2 copy=$work/copy
    rm -rf "$copy" && mkdir "$copy"
    tar -C "$here" -c --exclude={target,repros,Cargo.lock} . | tar -C "$copy" -x
    sed -i "s|\.\./\.\./crates/tribunal|$tribunal|" "$copy/Cargo.toml"
    sed -i "s/\"=[0-9.]*\"/\"=$release\"/" "$copy/$crate/Cargo.toml"

    local adapter=$here/$crate/${release%.*}.sed
    [[ ! -f $adapter ]] || sed -i -f "$adapter" "$copy/$crate"/{Cargo.toml,*.rs}
    touch "$copy/$crate"/*.rs
}

status=0
while IFS=$'\t' read -r crate release expected; do
    copy_with_release "$crate" "$release"
    log=$work/$crate-$release.log

    # With `--workspace`, all packages get the same features, and so share one build of Tribunal.
    if (cd "$work/copy" && cargo test --workspace --test "${crate//-/_}" -- --nocapture) \
        </dev/null &>"$log"; then
        found=holds
    else
        found=$(sed -n '/^  signature  /{s///p;q}' "$log")
        [[ $found ]] || found=$(sed -n '/.*   UNKNOWN   /{s//unknown: /p;q}' "$log")
        found=${found:-no verdict}
    fi

    if [[ $found == "$expected"* ]]; then
        echo "ok       $crate $release: $found"
    else
        echo "DIFFERS  $crate $release: $found, and not $expected. See $log"
        status=1
    fi
done <<<"$rows"
exit $status
