//! The older calls that x86-64 has besides the `*at` ones.

use super::*;
use crate::memory::{Timespec, Timeval};
use libc::{AT_FDCWD, AT_SYMLINK_NOFOLLOW};

pub(crate) fn open(call: &mut Call<'_>, path: Addr, flags: i32, mode: u32) -> SysResult {
    openat(call, AT_FDCWD, path, flags, mode)
}

pub(crate) fn creat(call: &mut Call<'_>, path: Addr, mode: u32) -> SysResult {
    open(call, path, libc::O_CREAT | libc::O_WRONLY | libc::O_TRUNC, mode)
}

pub(crate) fn stat(call: &mut Call<'_>, path: Addr, buffer: Addr) -> SysResult {
    fstatat(call, AT_FDCWD, path, buffer, 0)
}

pub(crate) fn lstat(call: &mut Call<'_>, path: Addr, buffer: Addr) -> SysResult {
    fstatat(call, AT_FDCWD, path, buffer, AT_SYMLINK_NOFOLLOW)
}

pub(crate) fn access(call: &mut Call<'_>, path: Addr, mode: i32) -> SysResult {
    faccessat(call, AT_FDCWD, path, mode)
}

pub(crate) fn mkdir(call: &mut Call<'_>, path: Addr, mode: u32) -> SysResult {
    mkdirat(call, AT_FDCWD, path, mode)
}

pub(crate) fn mknod(call: &mut Call<'_>, path: Addr, mode: u32) -> SysResult {
    mknodat(call, AT_FDCWD, path, mode)
}

pub(crate) fn rmdir(call: &mut Call<'_>, path: Addr) -> SysResult {
    unlinkat(call, AT_FDCWD, path, libc::AT_REMOVEDIR)
}

pub(crate) fn unlink(call: &mut Call<'_>, path: Addr) -> SysResult {
    unlinkat(call, AT_FDCWD, path, 0)
}

pub(crate) fn rename(call: &mut Call<'_>, from: Addr, to: Addr) -> SysResult {
    renameat(call, AT_FDCWD, from, AT_FDCWD, to)
}

pub(crate) fn link(call: &mut Call<'_>, from: Addr, to: Addr) -> SysResult {
    linkat(call, AT_FDCWD, from, AT_FDCWD, to, 0)
}

pub(crate) fn symlink(call: &mut Call<'_>, target: Addr, path: Addr) -> SysResult {
    symlinkat(call, target, AT_FDCWD, path)
}

pub(crate) fn readlink(call: &mut Call<'_>, path: Addr, buffer: Addr, size: i32) -> SysResult {
    readlinkat(call, AT_FDCWD, path, buffer, size)
}

pub(crate) fn chmod(call: &mut Call<'_>, path: Addr, mode: u32) -> SysResult {
    fchmodat(call, AT_FDCWD, path, mode)
}

pub(crate) fn chown(call: &mut Call<'_>, path: Addr, user: u32, group: u32) -> SysResult {
    fchownat(call, AT_FDCWD, path, user, group, 0)
}

pub(crate) fn lchown(call: &mut Call<'_>, path: Addr, user: u32, group: u32) -> SysResult {
    fchownat(call, AT_FDCWD, path, user, group, AT_SYMLINK_NOFOLLOW)
}

pub(crate) fn utime(call: &mut Call<'_>, path: Addr, times: Addr) -> SysResult {
    let times = pair::<i64>(call, times)?;
    let times = times.map(|times| times.map(|seconds| Timespec { seconds, nanos: 0 }));
    set_times(call, AT_FDCWD, path, times, 0)
}

pub(crate) fn utimes(call: &mut Call<'_>, path: Addr, times: Addr) -> SysResult {
    futimesat(call, AT_FDCWD, path, times)
}

pub(crate) fn futimesat(call: &mut Call<'_>, directory: i32, path: Addr, times: Addr) -> SysResult {
    let convert =
        |Timeval { seconds, micros }| Timespec { seconds, nanos: micros.saturating_mul(1000) };
    let times = pair(call, times)?.map(|times| times.map(convert));
    set_times(call, directory, path, times, 0)
}
