#!/bin/busybox sh
# shellcheck shell=dash
# The first process of the machine that `ci/check arm64` emulates.
set -eu
/bin/busybox --install -s
trap 'poweroff -f' EXIT
export PATH CI=true TERM=dumb
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs devtmpfs /dev
mkdir /dev/shm
mount -t tmpfs tmpfs /dev/shm
ln -s /proc/self/fd /dev/fd
for stream in 0:stdin 1:stdout 2:stderr; do ln -s "fd/${stream%:*}" "/dev/${stream#*:}"; done
insmod /virtio_blk.ko
mount -t ext4 /dev/vda /mnt
chmod 1777 /mnt
ip link set lo up
echo '127.0.0.1 localhost' >/etc/hosts
uname -srm

status=0
cd "$CHECKOUT/crates/linux/kernel"
/tests/simulation || status=1
TMPDIR=/mnt /tests/conformance || status=1

# Both templates and a service on rustix hold without their bugs.
cd "$CHECKOUT/crates/tribunal"
/tests/service --include-ignored --test-threads 1 what_is_acknowledged a_synced_counter || status=1
/tests/store_template --include-ignored synced_records_survive || status=1

# With their bugs they fail, and the failing seed repeats its digest.
for test in service:an_early_answer service:a_missing_sync_is_found \
  store_template:a_torn_tail_hides; do
  set -- "/tests/${test%:*}" --include-ignored --nocapture "${test#*:}"
  "$@" >/tmp/report 2>&1 || status=1
  cat /tmp/report
  seed=$(sed -n 's/^  seed \([^ ]*\) .*/\1/p' /tmp/report)
  for run in first second; do
    TRIBUNAL_SEED=$seed "$@" 2>&1 | grep -o 'digest [^ ]*' >/tmp/$run || status=1
  done
  cmp /tmp/first /tmp/second && echo "$test repeats its $(cat /tmp/first)" || status=1
done

sh /systems/programs.sh || status=1
[ $status = 0 ] && echo 'all tests have passed'
