# Services, stores and programs on an emulated arm64 machine, with a real Linux kernel. The emulator
# does not show weak memory ordering.

# Runs apt-get or apt-cache on Debian's packages for arm64, without changing the host's lists.
arm_apt() {
  "$1" -o APT::Architecture=arm64 -o APT::Architectures=arm64 -o Dir::State::status=/dev/null \
    -o "Dir::State::lists=$work/lists" -o "Dir::Cache=$work/lists" "${@:2}"
}

# Writes $work/vmlinuz, $work/disk and the root file system $work/guest.
# Usage: fetch_guest VERSION_OF_LINUX
fetch_guest() (
  cd "$work"
  mkdir -p lists/partial guest/{dev,mnt,proc,sys,tmp,etc,sbin,usr/bin,usr/sbin}
  arm_apt apt-get update --quiet=2
  image=$(arm_apt apt-cache pkgnames "linux-image-$1." | grep 'cloud-arm64$' | sort -V | tail -1) ||
    skip "needs Debian 12's package of Linux $1"
  arm_apt apt-get download --quiet=2 "$image"
  dpkg-deb --fsys-tarfile linux-image*.deb | tar -xO --wildcards './boot/vmlinuz-*' >vmlinuz

  # Asynchronous I/O is compared with ext4, so the guest needs a disk, and its driver.
  dpkg-deb --fsys-tarfile linux-image*.deb | tar -xO --wildcards '*/virtio_blk.ko*' |
    xzcat --force >guest/virtio_blk.ko
  /usr/sbin/mkfs.ext4 -q disk 1G

  # NATS is the program in Go.
  mkdir -p lists/archives/partial
  arm_apt apt-get install --quiet=2 --download-only --no-install-recommends \
    bash busybox-static dash libgcc-s1 nats-server python3 redis-server sed
  for package in lists/archives/*.deb; do dpkg-deb --extract "$package" guest; done
  rm -r guest/usr/share
  # Python would otherwise compile its library at each start. Its bytecode suits every processor.
  /usr/bin/python3 -m compileall -q -s guest -p / guest/usr/lib/python3*/
)

# Writes the guest's directory /systems, with what it needs from x86-64: a saved case, and an image.
write_systems() {
  local systems=$work/guest/systems tribunal=$1
  mkdir -p "$systems"
  cp examples/recipes/{redis.toml,nats.toml,ask.sh} tests/conformance/arm64/{programs.sh,image.toml} \
    "$systems"
  tests/saved-systems/image.sh "$systems/busybox.tar" "$work/guest/bin/busybox" arm64
  tests/saved-systems/image.sh "$systems/amd64.tar"

  "$tribunal" init --programs "$systems/from-x86-64"
  finds "$tribunal" test "$systems/from-x86-64" --repros "$systems/from-x86-64/tests/repros"
}

# Usage: ci/check arm64 [VERSION_OF_LINUX [PROCESSOR]], by default 6.12 and cortex-a72. The processor
# `max,pauth-impdef=on` has SVE and pointer authentication. The guest runs
# tests/conformance/arm64/init.sh.
check_arm64() {
  local triple=aarch64-unknown-linux-gnu name path
  provision apt-get install qemu-system-arm gcc-aarch64-linux-gnu libc6-dev-arm64-cross cpio jq \
    busybox-static e2fsprogs python3 xz-utils
  provision rustup target add $triple
  need apt-get qemu-system-aarch64 aarch64-linux-gnu-gcc cpio jq busybox xzcat \
    /usr/bin/python3 /usr/sbin/mkfs.ext4 \
    "$(rustc --print sysroot)/lib/rustlib/$triple"
  fetch_guest "${1:-6.12}"
  cargo build --bin tribunal --locked
  write_systems "$target/debug/tribunal"

  export CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc
  cargo build --bin tribunal --locked --target $triple
  install "$target/$triple/debug/tribunal" "$work/guest/usr/bin"
  cargo test --locked --no-run --target $triple --package kernel --package tribunal --no-default-features \
    --features service-tests,stores,workspace-tests/selected \
    --test={simulation,conformance,service,store_template} \
    --message-format json-render-diagnostics |
    jq -r 'select(.executable) | "\(.target.name) \(.executable)"' |
    while read -r name path; do install -D "$path" "$work/guest/tests/$name"; done
  # The tests have these paths built in.
  mkdir -p "$work/guest$root" "$work/guest$target/$triple/tmp"
  cp -R --parents crates/{linux/kernel,tribunal} "$work/guest$root"
  install tests/conformance/arm64/init.sh "$work/guest/init"
  (cd "$work/guest" && find . | cpio --quiet --create --format newc) >"$work/initrd"

  timeout 2h qemu-system-aarch64 -machine virt -cpu "${2:-cortex-a72}" -smp 2 -m 4G -nic none -nographic \
    -no-reboot -kernel "$work/vmlinuz" -initrd "$work/initrd" \
    -drive "file=$work/disk,format=raw,if=virtio" \
    -append "quiet panic=-1 CHECKOUT=\"$root\"" </dev/null | tee "$work/console"
  grep -q '^all tests have passed' "$work/console" || fail 'a test has failed in the guest'
}
