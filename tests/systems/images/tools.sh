#!/usr/bin/env bash
# Gets one image through skopeo and through podman, from a registry on loopback. Each must give the
# identity of the archive, and the files that podman itself unpacks.
#
# Usage: tools.sh ARCHIVE
#
# ARCHIVE is a docker-archive, such as the redis.tar of build.sh. Needs root, skopeo, podman and
# Debian's docker-registry.
set -euo pipefail

archive=docker-archive:$(realpath "${1:?usage: tools.sh ARCHIVE}")
cd "$(dirname "$0")/../../.."
cargo build --quiet --package image --example files
target=$(realpath "${CARGO_TARGET_DIR:-target}")
work=$(mktemp -d -p "$target")
cd "$work"

cat >registry.yml <<END
version: 0.1
storage: { filesystem: { rootdirectory: $work/registry } }
http: { addr: "127.0.0.1:0" }
END
docker-registry serve registry.yml >registry.log 2>&1 &
registry=$!
trap 'kill $registry; rm -rf "$work"' EXIT
until address=$(grep -oP 'listening on \K127.0.0.1:\d+' registry.log); do
  kill -0 $registry
  sleep 0.1
done

# The tools get their own configuration and store.
export HOME=$work CONTAINERS_STORAGE_CONF=$work/storage.conf
mkdir -p .config/containers
printf '[[registry]]\nlocation = "%s"\ninsecure = true\n' "$address" >.config/containers/registries.conf
printf '[storage]\ndriver = "vfs"\ngraphroot = "%s"\nrunroot = "%s"\n' "$work"/{store,run} >storage.conf
name=$address/test:1
skopeo copy --quiet "$archive" "docker://$name"

TRIBUNAL_CACHE=$work/archive "$target/debug/examples/files" "$archive" >expected
for tool in skopeo podman; do
  mkdir "$tool"
  ln -s "$(command -v $tool)" "$tool/"
  PATH=$work/$tool TRIBUNAL_CACHE=$work/$tool "$target/debug/examples/files" "$name" | diff expected -
done

(cd "$(podman image mount "$name")" && find . -mindepth 1 ! -type b,c -printf '%p %m %U:%G %y' \
  \( -type f -printf ' %s %Ts\n' -o -type l -printf ' %l\n' -o -printf '\n' \)) | sort >unpacked
tail -n +3 expected | sort | diff unpacked -
echo "skopeo and podman give $(head -1 expected), with the $(wc -l <unpacked) files that podman has"
