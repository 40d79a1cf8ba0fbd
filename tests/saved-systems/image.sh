#!/usr/bin/env bash
# Writes the image of these systems, by default with the host's BusyBox for amd64.
# Usage: image.sh ARCHIVE [BUSYBOX ARCHITECTURE]
set -euo pipefail
archive=$(realpath "$1") busybox=${2:-$(command -v busybox)} architecture=${3:-amd64} work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

umask 022
mkdir -p root/{bin,data,etc,run}
for applet in $(busybox --list | grep -vx busybox); do ln -s busybox "root/bin/$applet"; done
cp "$busybox" root/bin
for library in $(ldd "$busybox" 2>/dev/null | grep -o '/[^ ]*'); do
  install -D "$library" "root$library"
done
tar -cf layer.tar --sort name --mtime @0 --owner 0 --group 0 --numeric-owner -C root .

digest() { sha256sum "$1" | cut -d ' ' -f 1; }
cat >config <<END
{"architecture": "$architecture", "os": "linux", "config": {"Env": ["PATH=/bin"], "Entrypoint": ["sh"]},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(digest layer.tar)"]}}
END
config=$(digest config).json
mv config "$config"
echo "[{\"Config\": \"$config\", \"RepoTags\": [], \"Layers\": [\"layer.tar\"]}]" >manifest.json
tar -cf "$archive" layer.tar "$config" manifest.json
