# Services and stores on an emulated arm64 machine, with a real Linux kernel. The emulator does not
# show weak memory ordering.

# Runs apt-get or apt-cache on Debian's packages for arm64, without changing the host's lists.
arm_apt() {
  "$1" -o APT::Architecture=arm64 -o APT::Architectures=arm64 -o Dir::State::status=/dev/null \
    -o "Dir::State::lists=$work/lists" -o "Dir::Cache=$work/lists" "${@:2}"
}

# Writes $work/vmlinuz and the root file system $work/guest. Usage: fetch_guest VERSION_OF_LINUX
fetch_guest() (
  cd "$work"
  mkdir -p lists/partial guest/{dev,proc,sys,tmp,etc,sbin,usr/bin,usr/sbin}
  arm_apt apt-get update --quiet=2
  image=$(arm_apt apt-cache pkgnames "linux-image-$1." | grep 'cloud-arm64$' | sort -V | tail -1) ||
    skip "needs Debian 12's package of Linux $1"
  arm_apt apt-get download --quiet=2 "$image" busybox-static libc6 libgcc-s1
  dpkg-deb --fsys-tarfile linux-image*.deb | tar -xO --wildcards './boot/vmlinuz-*' >vmlinuz
  for package in busybox*.deb lib*.deb; do dpkg-deb --extract "$package" guest; done
)

# Usage: ci/check arm64 [VERSION_OF_LINUX], by default 6.12. The guest runs tests/conformance/arm64/init.sh.
check_arm64() {
  local triple=aarch64-unknown-linux-gnu name path
  provision apt-get install qemu-system-arm gcc-aarch64-linux-gnu libc6-dev-arm64-cross cpio jq
  provision rustup target add $triple
  need apt-get qemu-system-aarch64 aarch64-linux-gnu-gcc cpio jq \
    "$(rustc --print sysroot)/lib/rustlib/$triple"
  fetch_guest "${1:-6.12}"

  CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc cargo test --locked --no-run \
    --target $triple --package kernel --package tribunal --no-default-features \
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

  timeout 2h qemu-system-aarch64 -machine virt -cpu cortex-a72 -smp 2 -m 4G -nic none -nographic \
    -no-reboot -kernel "$work/vmlinuz" -initrd "$work/initrd" \
    -append "quiet panic=-1 CHECKOUT=\"$root\"" </dev/null | tee "$work/console"
  grep -q '^all tests have passed' "$work/console" || fail 'a test has failed in the guest'
}
