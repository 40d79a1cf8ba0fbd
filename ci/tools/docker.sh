#!/usr/bin/env bash
# Runs a private Docker engine from Debian's packages. It has no route to any other network, so it
# cannot pull. Needs root, Debian 12, iproute2, iptables, and Compose 2 as `docker-compose`.
set -euo pipefail

usage() {
  cat >&2 <<'END'
Usage: ci/tools/docker.sh start DIRECTORY [classic|containerd]  start an engine with this image store
       ci/tools/docker.sh load DIRECTORY SOURCE NAME            copy an image into it, with skopeo
       ci/tools/docker.sh stop DIRECTORY                        stop it and its containers

`source DIRECTORY/env` selects the engine. Its programs are unpacked once, into
$TRIBUNAL_RELEASES/docker or target/releases/docker.
END
  exit 64
}

fail() { echo "ci/tools/docker.sh: $1" >&2 && exit 1; }

# Unpacks packages without changing the host's lists. Usage: unpack DIRECTORY SUITE PACKAGE...
unpack() (
  local mirror package apt=$directory/apt
  # shellcheck disable=SC2016 # apt expands the field.
  mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' 'Codename: bookworm' | sed -n 1p)
  [ -n "$mirror" ] || fail "apt knows no mirror of Debian 12: run apt-get update"
  mkdir -p "$apt/lists/partial" "$1"
  cd "$apt"
  echo "deb [target=Packages signed-by=/usr/share/keyrings/debian-archive-keyring.gpg]" \
    "$mirror $2 main" >sources.list
  local options=(-qq -o "Dir::Etc::SourceList=$apt/sources.list" -o Dir::Etc::SourceParts=-
    -o "Dir::State::Lists=$apt/lists" -o Dir::State::status=/dev/null -o "Dir::Cache=$apt")
  apt-get "${options[@]}" update --error-on=any
  apt-get "${options[@]}" download "${@:3}"
  for package in *.deb; do dpkg -x "$package" "$1"; done
  rm -r "$apt"
)

# The daemons inherit the lock, so a stale pid file is never trusted.
is_running() { [ -e "$directory/lock" ] && ! flock --nonblock "$directory/lock" true; }

configure() {
  local compose
  compose=$(type -P docker-compose) || fail 'needs docker-compose'
  mkdir -p client/cli-plugins
  ln -sf "$compose" "$programs/usr/libexec/docker/cli-plugins/docker-buildx" client/cli-plugins
  cat >containerd.toml <<END
version = 3
root = "$directory/containerd"
state = "$directory/state"
disabled_plugins = [
  "io.containerd.cri.v1.images", "io.containerd.cri.v1.runtime", "io.containerd.grpc.v1.cri",
  "io.containerd.nri.v1.nri", "io.containerd.internal.v1.opt",
]
grpc.address = "$directory/containerd.sock"
END
  echo "{\"features\": {\"containerd-snapshotter\": $1}}" >daemon.json
  # shellcheck disable=SC2016 # The reader's shell expands it.
  printf 'unset DOCKER_CONTEXT\nexport DOCKER_HOST=%q DOCKER_CONFIG=%q PATH=%q:$PATH\n' \
    "unix://$directory/docker.sock" "$directory/client" "$programs/usr/bin" >./env
}

# Runs as process 1 of new namespaces, so that no process, mount or bridge outlives the engine.
serve() {
  ip link set lo up
  containerd --config containerd.toml &
  until [ -S containerd.sock ]; do kill -0 $! && sleep 0.1 || exit; done
  dockerd --config-file daemon.json --containerd "$PWD/containerd.sock" --host "$DOCKER_HOST" \
    --data-root "$PWD/data" --exec-root "$PWD/exec" --pidfile "$PWD/docker.pid" \
    --init-path "$(type -P tini-static)" --dns 127.0.0.1 \
    --iptables=false --ip6tables=false --ip-forward=false &
  trap 'kill $!; wait $!' TERM
  wait $!
}

start() {
  ! is_running || fail "an engine already runs in $directory"
  mkdir -p "$directory"
  cd "$directory"
  if [ ! -d "$programs" ]; then
    # Debian 12's engine lacks `start_interval` and the containerd image store.
    unpack "$programs.partial" sid docker.io docker-cli docker-buildx containerd
    unpack "$programs.partial" bookworm runc tini
    mv "$programs.partial" "$programs"
  fi
  configure "$1"
  # shellcheck source=/dev/null
  source ./env
  rm -f containerd.sock docker.pid
  {
    flock 9
    PATH=$programs/usr/sbin:$PATH setsid unshare --net --pid --mount-proc --kill-child \
      bash -ec "$(declare -f serve); serve" </dev/null >log 2>&1 &
    echo $! >pid
  } 9>lock
  SECONDS=0
  until docker info --format 'Docker {{.ServerVersion}}, {{.Driver}}' >version 2>&1 &&
    docker version >/dev/null 2>&1; do
    if ! is_running || [ $SECONDS -gt 300 ]; then
      stop
      fail "the engine did not start:"$'\n'"$(tail -n 20 log)"
    fi
    sleep 0.5
  done
  cat version
}

# An archive does not depend on which versions of the API skopeo and the engine share.
load() {
  # shellcheck source=/dev/null
  source "$directory/env"
  rm -f "$directory/image.tar"
  skopeo copy --quiet "$1" "docker-archive:$directory/image.tar:$2"
  docker load --quiet --input "$directory/image.tar"
  rm "$directory/image.tar"
}

stop() {
  is_running || return 0
  local pid
  pid=$(<"$directory/pid")
  pkill --parent "$pid" || true
  flock --timeout 60 "$directory/lock" true || kill -KILL "$pid"
}

[ $# -ge 2 ] || usage
directory=$(realpath -m "$2")
target=${CARGO_TARGET_DIR:-$(dirname "$0")/../../target}
programs=$(realpath -m "${TRIBUNAL_RELEASES:-$target/releases}/docker")
case $#:$1:${3:-} in
  2:start: | 3:start:classic) start false ;;
  3:start:containerd) start true ;;
  4:load:*) load "$3" "$4" ;;
  2:stop:) stop ;;
  *) usage ;;
esac
