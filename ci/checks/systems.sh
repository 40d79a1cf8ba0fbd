# Checks of `tribunal test` that need published packages and real servers.

# Runs the program $1 of tests/systems/antithesis so that each kind of assertion fails once. $2 has further
# keys of the file.
try_sdk() {
  local mode status
  for mode in none:0 always:1 unreachable:1 sometimes:2 reachable:2; do
    cat >sdk.toml <<END
$2
machines.server = { run = "$1 server", ready = "setup_complete" }
workload = { run = "$1 ${mode%:*}", clients = 1 }
END
    status=0
    tribunal test sdk.toml --seeds 2 --faults none --no-shrink >"$work/output" || status=$?
    head -n 1 "$work/output"
    [ "$status" = "${mode#*:}" ] || fail "$1 ${mode%:*}: exit code $status"
    [ "$status" = 0 ] || head -n 1 "$work/output" | grep -qw "${mode%:*}"
  done
}

# Usage: ci/check systems [CASES]
# Tests the Antithesis SDKs for Python and Rust, and the examples python-workers and comments. The
# corrected workers run this many cases, by default 100.
check_systems() {
  provision apt-get install curl python3-venv redis-server postgresql
  need curl python3 redis-server /usr/lib/postgresql
  cargo build --bin tribunal --locked
  install -D "$target/debug/tribunal" "$work/bin/tribunal"
  PATH=$work/bin:$PATH

  enter_copy tests/systems/antithesis
  cargo build
  install -D "$CARGO_TARGET_DIR/debug/asserts" bin/asserts
  try_sdk asserts 'path = ["bin"]'

  cp "$root"/examples/systems/python-workers/*.* .
  python3 -m venv .venv
  .venv/bin/pip install -r requirements.txt
  # Without a catalog, Python does not declare the assertions that it never reaches.
  try_sdk "python \$TRIBUNAL_PROJECT/asserts.py" $'path = [".venv/bin"]\nmarks = ["reachable"]'

  for bug in lock idempotency api; do
    finds tribunal test $bug.toml --repros "$work/repros"
    [ "$(grep -c '^\[\[case\.faults' "$work/repros/$bug-toml"/*.toml)" -le 2 ] ||
      fail "$bug needs more than two faults"
  done
  for fixed in lock-fenced idempotency-atomic api-atomic; do time tribunal test $fixed.toml --seeds "${1:-100}"; done

  cp "$root"/examples/systems/comments/*.* .
  .venv/bin/pip install -r requirements.txt
  finds tribunal test --repros "$work/repros"
}

# Usage: ci/check sagas [CASES]
# Lints examples/systems/sagas. Its saga and its TCC must hold for this many cases, by default 150, and each
# of its flaws must be found.
check_sagas() {
  local planted flaw tribunal=$target/debug/tribunal
  provision apt-get install curl postgresql
  need curl /usr/lib/postgresql
  cargo build --bin tribunal --locked

  enter_copy examples/systems/sagas
  cargo clippy --all-targets -- -D warnings
  time step env PATH="$target/debug:$PATH" TRIBUNAL_SEEDS="${1:-150}" cargo test

  # Other builds of the programs may order the sweep differently, so allow for all of it.
  for planted in tcc:empty-rollback tcc:late-try tcc:double-confirm saga:no-resume; do
    flaw=${planted#*:}
    sed "/^env.FLAW/s/none/$flaw/" "${planted%:*}.toml" >"$flaw.toml"
    finds "$tribunal" test "$flaw.toml" --seeds 600 --no-shrink || fail "$flaw was not found"
  done
}

# Follows examples/deposits/README.md, and compares the output of its commands with the page.
check_tutorial() {
  provision apt-get install python3-venv postgresql
  need python3 /usr/lib/postgresql
  TUTORIALS_WITH_STACK=1 cargo test --locked --test documents -- --ignored tutorials_print
}

# Starts and selects a private Docker engine with the image store $1, until the check ends.
start_docker() {
  [ "$(id -u)" = 0 ] || skip "a Docker engine needs root"
  provision apt-get install iproute2 iptables procps
  need apt-get ip iptables micromamba pkill
  # shellcheck source=/dev/null
  source ci/checks/programs.sh
  PATH=$(release docker-compose):$PATH # Debian 12 has only version 1
  trap '"$root/ci/tools/docker.sh" stop "$work/docker"; rm -rf "$work"' EXIT
  ci/tools/docker.sh start "$work/docker" "$1"
  # shellcheck source=/dev/null
  source "$work/docker/env"
}

# Usage: ci/check docker [PROJECT]...
# Runs the projects of tests/conformance/like-docker on a real engine.
check_docker() {
  provision apt-get install busybox-static python3
  need busybox python3
  start_docker classic
  python3 -B tests/conformance/like-docker/run.py docker "$@"
}

# Usage: ci/check compose [classic|containerd]
# Follows docs/tutorials/compose.md on a private Docker engine with this image store. The public
# images are stand-ins from tests/systems/images.
check_compose() {
  local image
  provision apt-get install buildah curl mmdebstrap python3-pip skopeo
  need buildah curl mmdebstrap pip skopeo
  start_docker "${1:-classic}"

  export BUILDAH_ISOLATION=chroot TRIBUNAL_CACHE=$work/cache
  export CONTAINERS_STORAGE_CONF=$work/storage.conf CONTAINERS_REGISTRIES_CONF=$work/registries.conf
  printf '[storage]\ndriver = "overlay"\ngraphroot = "%s"\nrunroot = "%s"\n' "$work"/{store,run} \
    >"$CONTAINERS_STORAGE_CONF"
  # skopeo would leave the store mounted on itself, and $work could not be removed.
  echo 'options.overlay.skip_mount_home = "true"' >>"$CONTAINERS_STORAGE_CONF"
  # A name without a stand-in must fail instead of being pulled.
  printf '[[registry]]\nprefix = "*.io"\nblocked = true\n' >"$CONTAINERS_REGISTRIES_CONF"
  tests/systems/images/build.sh "$work/images" pip postgres redis
  for image in pip=python:3.12-slim postgres=postgres:17 redis=redis:7; do
    ci/tools/docker.sh load "$work/docker" "containers-storage:localhost/tribunal-test-${image%=*}" "${image#*=}"
  done
  TUTORIALS_WITH_IMAGES=1 cargo test --locked --test documents -- --ignored tutorials_print
}

# Usage: ci/check images [CASES]
# Builds the images of tests/systems/images, which needs root. Each system there must hold for this many
# cases, by default 10, and repeat its digest. The Go server must fail once it does not sync.
check_images() {
  provision apt-get install buildah docker-registry golang jq mmdebstrap podman python3-pip skopeo unzip
  need buildah docker-registry go jq mmdebstrap pip podman skopeo unzip
  [ "$(id -u)" = 0 ] || skip "building the images needs root"
  cargo build --bin tribunal --locked
  # shellcheck source=/dev/null
  source ci/checks/programs.sh
  local file jobs seconds tribunal=$target/debug/tribunal
  export TRIBUNAL_CACHE=$work/cache
  tests/systems/images/build.sh "$work/images"
  tests/systems/images/tools.sh "$work/images/redis.tar"
  cp tests/systems/images/systems/* "$work/images"
  cd "$work/images" || return
  for file in *.toml; do
    for jobs in 1 2; do
      seconds=$(cost "$tribunal" test "$file" --seeds "${1:-10}" --jobs $jobs --out "$work/$jobs")
      report "$work/$jobs" '.verdict == "holds"' >/dev/null || fail "$(cat "$work/output")"
    done
    [ "$(report "$work/1" .digest)" = "$(report "$work/2" .digest)" ] || fail "$file: digests differ"
    echo "$file holds twice with one digest, in $seconds CPU seconds"
  done
  sed -i '/^image = /a command = ["-sync=false"]' go.toml
  finds "$tribunal" test go.toml --repros "$work/repros"
}

# Runs five cases of the recipe $1 in the campaign $2, with $3 jobs, and sets $seconds. They must
# hold, without the assumption that a call fails. The report is in $work/$3.
recipe_holds() {
  seconds=$(cost "$target/debug/tribunal" test "examples/recipes/$1.toml" --seeds 5 --no-shrink \
    --campaign "$2" --jobs "$3" --repros "$work/repros" --out "$work/$3") || return
  report "$work/$3" '.verdict == "holds" and .evidence.assumed == []' >/dev/null ||
    { cat "$work/output" && return 1; }
}

# The first campaign of the recipe $1 that has both crashes and partitions repeats its digest.
recipe_repeats() {
  local campaign seconds digest
  for campaign in 1 2 3 4 5; do
    recipe_holds "$1" $campaign 2 || return
    report "$work/2" '.faults | .crash.effective > 0 and .cut.effective > 0' >/dev/null || continue
    recipe_holds "$1" $campaign 1 || return
    digest=$(report "$work/1" .digest)
    [ "$digest" = "$(report "$work/2" .digest)" ] || { echo "$1: the digests differ" && return 1; }
    printf '%-16s campaign %s holds twice with the digest %s, in %.2f CPU seconds per case\n' \
      "$1" $campaign "$digest" "$(jq -n "$seconds / 5")"
    return
  done
  echo "$1: crashes or partitions have no effect" && return 1
}

# Usage: ci/check recipes [NAME]...
# Tests the files of examples/recipes. `--install` gets their programs, some with `micromamba`.
check_recipes() {
  local name broken=()
  # shellcheck source=/dev/null
  source ci/checks/programs.sh
  if [ $# = 0 ]; then
    # shellcheck disable=SC2046 # The names have no spaces.
    set -- $(basename --suffix .toml examples/recipes/*.toml)
  fi
  provision apt-get install jq python3-pip python3-venv
  provision examples/recipes/install.sh "$@"
  need jq
  cargo build --bin tribunal --locked
  for name; do
    [ -f "examples/recipes/$name.toml" ] || fail "no recipe is named '$name'" 64
    if ! examples/recipes/install.sh --check "$name"; then
      skip_part "$name is not installed"
    elif ! recipe_repeats "$name"; then
      broken+=("$name")
    fi
  done
  [ ${#broken[@]} = 0 ] || fail "these recipes fail: ${broken[*]}"
}

# Usage: cluster_is VERDICT FILE CASES [FLAGS]
# Tests a file of the current directory. The report is in $work/report.
cluster_is() {
  local seconds
  seconds=$(cost "$target/debug/tribunal" test "$2" --seeds "$3" --no-shrink --out "$work/report" "${@:4}")
  report "$work/report" ".verdict == \"$1\"" >/dev/null || fail "$2 is not '$1': $(<"$work/output")"
  echo "$2: $1 after $(report "$work/report" .cases) cases, in $seconds CPU seconds;" \
    "$(report "$work/report" '.evidence.failovers.cases // 0') had a failover"
}

# Fails unless the last campaign had a failover in at least the share $1 of its cases.
fails_over() {
  report "$work/report" ".evidence.failovers.cases >= .cases * $1" >/dev/null ||
    fail "too few failovers: $(<"$work/output")"
}

# Fails unless the last campaign's violation has a signature that starts with the parts $1.
fails_with() { has_signature "$work/report" "$1" || fail "expected '$1': $(<"$work/output")"; }

# Tests the files of examples/clusters. The verdicts are those of Debian 12's versions.
check_clusters() {
  local file seed recipes=(dqlite etcd mariadb nats{,-2.15.1} patroni postgres-{12.3,13.2} sentinel)
  # shellcheck source=/dev/null
  source ci/checks/programs.sh
  provision apt-get install jq strace
  provision examples/recipes/install.sh "${recipes[@]}"
  need jq strace
  examples/recipes/install.sh --check "${recipes[@]}" || skip "needs the packages of ${recipes[*]}"
  cargo build --bin tribunal --locked
  cp -r examples/clusters "$work"
  ln -s "$root/examples/recipes" "$work"
  cd "$work/clusters" || return

  for file in etcd-five.toml:8 patroni.toml:4 etcd.toml:100; do
    cluster_is holds "${file%:*}" "${file#*:}"
    fails_over 0.25
  done
  report "$work/report" '.evidence.members.replaced * 3 >= .cases' >/dev/null ||
    fail "too few replacements: $(<"$work/output")"

  cluster_is holds etcd-snapshot.toml 8
  for seed in {1..16} none; do
    [ "$seed" != none ] || fail "no case of etcd-snapshot.toml has a snapshot"
    "$target/debug/tribunal" test etcd-snapshot.toml --seed "$seed" &>"$work/output"
    ! grep -q "applied snapshot" "$work/output" || break
  done

  for file in postgres-standby.toml mariadb.toml; do cluster_is holds $file 8; done
  cluster_is violated postgres-serializable.toml 32
  fails_with "isolation / G2-item"
  sed s/12.3/13.2/ postgres-serializable.toml >fixed.toml
  cluster_is holds fixed.toml 24

  cluster_is violated sentinel.toml 16 --keep-going
  fails_with "delivery / lost"
  fails_over 0.5

  sed 's/ get k / get k --consistency s /' etcd.toml >serializable.toml
  cluster_is violated serializable.toml 32
  fails_with linearizable

  # Each of these bugs must show both with Tribunal and without it.
  cluster_is violated etcd-lease.toml 1
  grep -q "the lease was revoked" "$work/output" || fail "$(<"$work/output")"
  step ./etcd-lease.sh
  cluster_is violated dqlite.toml 32
  fails_with linearizable
  PATH=$PATH:/usr/sbin step ./dqlite-stale-read.sh
  cluster_is violated nats.toml 64
  fails_with "delivery / lost"
  PATH=$PATH:/usr/sbin step ./nats-old-leader.sh
  PATH=$root/examples/recipes/target/nats-2.15.1/bin:$PATH:/usr/sbin step ./nats-duplicate.sh
  cluster_is violated nats-bit-rot-script.toml 4
  grep -q "messages are missing" "$work/output" || fail "$(<"$work/output")"
  PATH=$PATH:/usr/sbin step ./nats-bit-rot.sh
}

# Tests the files of examples/s3, and repeats the bugs that have no fixed release on the host.
check_s3() {
  local recipes=(minio delta icechunk lance slatedb django-storages-1.{11.1,12.3})
  recipes+=(netlify-blobs-{10.7.12,11.1.15})
  # shellcheck source=/dev/null
  source ci/checks/programs.sh
  provision apt-get install jq npm python3-pip python3-venv
  provision examples/recipes/install.sh "${recipes[@]}"
  need jq node
  examples/recipes/install.sh --check "${recipes[@]}" || skip "needs the packages of ${recipes[*]}"
  cargo build --bin tribunal --locked
  cp -r examples/s3 "$work"
  ln -s "$root/examples/recipes" "$work"
  cd "$work/s3" || return

  cluster_is violated django-storages.toml 40
  grep -q "was overwritten" "$work/output" || fail "$(<"$work/output")"
  sed s/storages-1.11.1/storages-1.12.3/ django-storages.toml >fixed.toml
  cluster_is holds fixed.toml 100
  step ../recipes/target/django-storages-1.12.3/bin/python botocore_loop.py

  cluster_is violated netlify-blobs.toml 40
  fails_with "delivery / lost"
  sed s/blobs-10.7.12/blobs-11.1.15/ netlify-blobs.toml >fixed.toml
  cluster_is holds fixed.toml 100

  cluster_is violated icechunk.toml 40
  step python3 on_the_host.py icechunk icechunk_repository.py
  for file in delta lance slatedb; do cluster_is holds $file.toml 40; done
}

# Runs each test of the current package under $2 seeds, with the command line $1. Prints the name of
# each that fails, with its number of cases.
failing_races() {
  local file name program
  for file in tests/*.rs; do
    name=$(basename --suffix .rs "$file")
    program=$(cargo test --quiet --test "$name" --no-run --message-format json | jq -r '.executable | strings')
    "$1" test --seeds "$2" --no-shrink --out "$work/report" -- "$program" &>"$work/output" || true
    case $(report "$work/report" .verdict) in
      holds) ;;
      violated) echo "$name: found in case $(report "$work/report" .cases)" ;;
      *) fail "$name has no verdict: $(<"$work/output")" ;;
    esac
  done
}

# Usage: ci/check races [CASES]
# Within this many cases, by default 300, all races of tests/systems/races/published must be found,
# most of those in `unseen`, and none in their fixed releases. The race in Go gets twice as many.
check_races() {
  local tribunal=$target/debug/tribunal cases=${1:-300}
  provision apt-get install golang jq
  need go jq
  # shellcheck source=/dev/null
  source ci/checks/programs.sh
  cargo build --bin tribunal --locked
  cp -R tests/systems/races "$work"
  export CARGO_TARGET_DIR=$target/races

  # The races must be found in cargo's default profile.
  unset CARGO_PROFILE_DEV_OPT_LEVEL
  local package
  local -A needed=([published]=7 [unseen]=4)
  for package in published unseen; do
    cd "$work/races/$package" || return
    failing_races "$tribunal" "$cases" >"$work/found"
    cat "$work/found"
    [ "$(wc -l <"$work/found")" -ge "${needed[$package]}" ] || fail "too few races of $package were found"

    sed -i -f fixed.sed Cargo.toml Cargo.lock
    failing_races "$tribunal" "$cases" >"$work/found"
    [ ! -s "$work/found" ] || fail "a fixed release fails: $(<"$work/found")"
  done

  cd "$work/races" || return
  CGO_ENABLED=0 go build counter.go
  finds "$tribunal" test --seeds $((2 * cases)) --verbose -- ./counter
}

# Usage: ci/check snapshots [CASES]
# Checks that runs from snapshots have the digests of cold ones, in four systems that hold.
check_snapshots() {
  provision apt-get install python3-venv redis-server postgresql etcd-server
  need python3 redis-server /usr/lib/postgresql etcd
  cargo build --bin tribunal --locked
  cp -r examples/{templates/{own-programs,maelstrom},systems/python-workers} tests/systems/etcd "$work"
  cd "$work" || return
  sed -i 's/# sync_directory()/sync_directory()/' own-programs/server.py
  python3 -m venv python-workers/.venv
  python-workers/.venv/bin/pip install --quiet -r python-workers/requirements.txt
  for file in {own-programs,maelstrom}/tribunal.toml python-workers/lock-fenced.toml etcd/etcd.toml; do
    sed -i '1i fault_period = "2s"' "$file"
    TRIBUNAL_SNAPSHOTS=verify "$target/debug/tribunal" test "$file" --seeds "${1:-56}" 2>&1 | tee output
    grep -qE 'verified [1-9]' output || fail "$file: no run from a snapshot was verified"
    ! grep -q 'warning .*snapshot' output || fail "$file: a run from a snapshot differs"
  done
}

# Type-checks the adapter in the directory $1 against its installed library.
typecheck_adapter() (
  cd "$1"
  if [ -f requirements.txt ]; then
    MYPYPATH=../kit "$target/python/bin/mypy" --strict --follow-untyped-imports \
      --cache-dir "$work/mypy" --python-executable .venv/bin/python ./*.py
  elif [ -f package.json ]; then
    "$root/crates/search/html-report/web/node_modules/.bin/tsc" --noEmit --allowJs --checkJs --strict \
      --skipLibCheck --module nodenext --target es2022 --types node ./*.mjs
  elif [ -f Cargo.toml ]; then
    cargo clippy --locked --target-dir target -- -D warnings
  fi
)

# Runs the example of the guide to job queues, up to its search. It needs a fresh copy of the files,
# because the other steps have installed the library.
try_queue_guide() (
  # shellcheck source=/dev/null
  source "$root/ci/checks/users.sh"
  mkdir "$work/guide" && cd "$work/guide" &&
    git -C "$root" ls-files -z examples/job-queues | tar -C "$root" -c --null -T - | tar -x &&
    guide_block '../../examples/job-queues/README.md' 'mkdir queue-test' >setup.sh &&
    PATH=/usr/bin:$PATH bash -e setup.sh && cd queue-test/dramatiq &&
    "$target/debug/tribunal" test --faults none --seeds 2 &&
    finds "$target/debug/tribunal" test --no-shrink
)

# Prints the commands that check the library in the directory $1.
library_steps() {
  local file
  echo "findings/install.sh $1" && echo "typecheck_adapter $1"
  for file in "$1"/tests/repros/*/*.toml; do
    [ ! -e "$file" ] || echo "finds $target/debug/tribunal replay $file"
  done
  # A script without Tribunal names the directories of its libraries.
  for file in findings/*.py; do
    grep -qF "\"$1\"" "$file" || continue
    grep -oP '"\K(job-queues|locks)/[^"/]+(?=")' "$file" |
      awk -v own="$1" '$0 != own && !seen[$0]++ { print "findings/install.sh", $0 }'
    echo "/usr/bin/python3 -B $file"
  done
  case $1 in
    locks/naive) printf "$target/debug/tribunal test %s\n" "$1"/*.toml ;;
    job-queues/dramatiq) echo try_queue_guide ;;
  esac
}

# Usage: ci/check libraries [KIT/LIBRARY]...
# Installs the pinned job queues and lock clients, replays each finding's saved case, and repeats it
# without Tribunal. The cases were saved with Debian 12's programs.
check_libraries() {
  local library command broken=()
  provision apt-get install python3-venv redis-server postgresql etcd-server zookeeper \
    libslf4j-java socat npm
  need /usr/bin/python3 redis-server /usr/lib/postgresql etcd /usr/share/java/zookeeper.jar socat \
    micromamba npm
  # shellcheck source=/dev/null
  source ci/checks/gate.sh
  install_linters
  cargo build --bin tribunal --locked
  git ls-files -z examples/{job-queues,locks,findings} | tar -c --null -T - | tar -x -C "$work"
  cd "$work/examples"
  npm install --silent --prefix . @types/node@24
  if [ $# = 0 ]; then
    # shellcheck disable=SC2046 # The names have no spaces.
    set -- $(dirname {job-queues,locks}/*/tribunal.toml)
  fi
  for library; do
    [ -f "$library/tribunal.toml" ] || fail "no library is named '$library'" 64
    while read -u 3 -ra command; do
      "${command[@]}" || broken+=("${command[*]}")
    done 3< <(library_steps "$library")
  done
  [ ${#broken[@]} = 0 ] || fail "these steps fail:$(printf '\n  %s' "${broken[@]}")"
}
