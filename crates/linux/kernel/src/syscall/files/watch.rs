//! The calls of inotify.

use super::Call;
use crate::descriptor::Kind;
use crate::errno::{SysResult, fail};
use crate::fs::Inotify;
use crate::memory::Addr;
use crate::syscall::special::open_anonymous;
use libc::{EINVAL, IN_MASK_ADD, IN_MASK_CREATE};

#[cfg(target_arch = "x86_64")]
pub(crate) fn inotify_init(call: &mut Call<'_>) -> SysResult {
    inotify_init1(call, 0)
}

pub(crate) fn inotify_init1(call: &mut Call<'_>, flags: i32) -> SysResult {
    open_anonymous(call, Kind::Inotify(Inotify::default()), flags)
}

pub(crate) fn inotify_add_watch(call: &mut Call<'_>, fd: i32, path: Addr, mask: u32) -> SysResult {
    /// The events, and the flags of a watch or of an event.
    const KNOWN: u32 = 0xf700_efff;
    let has = |flags| mask & flags == flags;
    if mask == 0 || mask & !KNOWN != 0 {
        return fail(EINVAL);
    }
    let file = call.kernel.descriptors.resolve(fd)?;
    if has(IN_MASK_ADD | IN_MASK_CREATE) {
        return fail(EINVAL);
    }
    call.kernel.inotify(file)?;
    let flags = if has(libc::IN_DONT_FOLLOW) { libc::AT_SYMLINK_NOFOLLOW } else { 0 };
    let inode = call.inode_at(libc::AT_FDCWD, path, flags)?;
    if has(libc::IN_ONLYDIR) {
        call.kernel.fs[inode].directory()?;
    }
    call.kernel.permit(inode, libc::R_OK)?;
    Ok(call.kernel.add_watch(file, inode, mask)? as usize)
}

pub(crate) fn inotify_rm_watch(call: &mut Call<'_>, fd: i32, id: i32) -> SysResult {
    let file = call.kernel.descriptors.resolve(fd)?;
    if call.kernel.remove_watches(file, Some(id)) { Ok(0) } else { fail(EINVAL) }
}
