//! Calls on names: creating, linking, renaming, removing and listing.

use super::{Call, check_flags};
use crate::credentials::CAP_MKNOD;
use crate::errno::{Errno, Stop, SysResult, fail, unsupported};
use crate::file::File;
use crate::fs::{Body, Directory, Rename};
use crate::memory::{Addr, Plain, plain};
use world::parts::Syscall;

pub(crate) fn mkdirat(call: &mut Call<'_>, directory: i32, path: Addr, mode: u32) -> SysResult {
    let at = call.parent_at(directory, path)?;
    call.enter_name(Syscall::Create, &at.slot)?;
    call.kernel.create(call.here, &at, Body::Directory(Directory::default()), mode & 0o1777)?;
    Ok(0)
}

pub(crate) fn mknodat(call: &mut Call<'_>, directory: i32, path: Addr, mode: u32) -> SysResult {
    let body = match mode & libc::S_IFMT {
        0 | libc::S_IFREG => Body::File(File::default()),
        libc::S_IFSOCK => Body::Socket,
        libc::S_IFIFO => Body::Fifo,
        libc::S_IFCHR | libc::S_IFBLK if call.kernel.credentials().has(CAP_MKNOD) => {
            return unsupported("mknod of a device");
        }
        libc::S_IFCHR | libc::S_IFBLK | libc::S_IFDIR => return fail(libc::EPERM),
        _ => return fail(libc::EINVAL),
    };
    let at = call.parent_at(directory, path)?;
    call.enter_name(Syscall::Create, &at.slot)?;
    call.kernel.create(call.here, &at, body, mode & 0o7777)?;
    Ok(0)
}

pub(crate) fn symlinkat(
    call: &mut Call<'_>,
    target: Addr,
    directory: i32,
    path: Addr,
) -> SysResult {
    let target = call.path(target)?;
    let at = call.parent_at(directory, path)?;
    call.enter_name(Syscall::Create, &at.slot)?;
    call.kernel.create(call.here, &at, Body::Symlink(target), 0o777)?;
    Ok(0)
}

pub(crate) fn linkat(
    call: &mut Call<'_>,
    from_directory: i32,
    from: Addr,
    to_directory: i32,
    to: Addr,
    flags: i32,
) -> SysResult {
    check_flags(flags, libc::AT_SYMLINK_FOLLOW | libc::AT_EMPTY_PATH)?;
    let nofollow = if flags & libc::AT_SYMLINK_FOLLOW == 0 { libc::AT_SYMLINK_NOFOLLOW } else { 0 };
    let inode = simulated(call.inode_at(from_directory, from, flags | nofollow))?;
    let at = simulated(call.parent_at(to_directory, to))?;
    call.enter_name(Syscall::Create, &at.slot)?;
    call.kernel.link(call.here, inode, &at)?;
    Ok(0)
}

pub(crate) fn unlinkat(call: &mut Call<'_>, directory: i32, path: Addr, flags: i32) -> SysResult {
    check_flags(flags, libc::AT_REMOVEDIR)?;
    let at = call.parent_at(directory, path)?;
    call.enter_name(Syscall::Unlink, &at.slot)?;
    match flags {
        0 => call.kernel.unlink(call.here, &at)?,
        _ => call.kernel.remove_directory(call.here, &at)?,
    }
    Ok(0)
}

pub(crate) fn renameat(
    call: &mut Call<'_>,
    from_directory: i32,
    from: Addr,
    to_directory: i32,
    to: Addr,
) -> SysResult {
    renameat2(call, from_directory, from, to_directory, to, 0)
}

pub(crate) fn renameat2(
    call: &mut Call<'_>,
    from_directory: i32,
    from: Addr,
    to_directory: i32,
    to: Addr,
    flags: u32,
) -> SysResult {
    let mode = match flags {
        0 => Rename::Replace,
        libc::RENAME_NOREPLACE => Rename::NoReplace,
        libc::RENAME_EXCHANGE => Rename::Exchange,
        _ if flags & !libc::RENAME_NOREPLACE == libc::RENAME_WHITEOUT => {
            return unsupported("renameat2(RENAME_WHITEOUT)");
        }
        _ => return fail(libc::EINVAL),
    };
    let from = simulated(call.parent_at(from_directory, from))?;
    let to = simulated(call.parent_at(to_directory, to))?;
    call.enter_name(Syscall::Rename, &to.slot)?;
    call.kernel.rename(call.here, &from, &to, mode)?;
    Ok(0)
}

/// Checks the lookup of one path of a two-path call, such as `rename`. Fails with `EXDEV` if the
/// path lies outside the simulation, and so would be looked up by the real kernel.
fn simulated<T>(lookup: SysResult<T>) -> SysResult<T> {
    if matches!(lookup, Err(Stop::Native)) { fail(libc::EXDEV) } else { lookup }
}

pub(crate) fn readlinkat(
    call: &mut Call<'_>,
    directory: i32,
    path: Addr,
    buffer: Addr,
    size: i32,
) -> SysResult {
    let Ok(size @ 1..) = usize::try_from(size) else { return fail(libc::EINVAL) };
    let flags = libc::AT_SYMLINK_NOFOLLOW | libc::AT_EMPTY_PATH;
    let inode = call.inode_at(directory, path, flags)?;
    let mut target = match call.kernel.read_link(call.here, inode) {
        Err(Stop::Error(Errno(libc::EINVAL))) if call.names_descriptor(path, flags)? => {
            return fail(libc::ENOENT);
        }
        target => target?,
    };
    target.truncate(size);
    call.memory.write(buffer, &target)?;
    Ok(target.len())
}

plain! {
    /// `struct linux_dirent64`, without the name that follows it.
    struct Dirent { inode: u64, next: u64, len: u16, kind: u8 }
}

#[cfg(target_arch = "x86_64")]
pub(crate) fn getdents(call: &mut Call<'_>, fd: i32, buffer: Addr, size: u32) -> SysResult {
    list(call, fd, buffer, size, true)
}

pub(crate) fn getdents64(call: &mut Call<'_>, fd: i32, buffer: Addr, size: u32) -> SysResult {
    list(call, fd, buffer, size, false)
}

/// Reads directory entries. In the legacy format, an entry's type is its last byte.
fn list(call: &mut Call<'_>, fd: i32, buffer: Addr, size: u32, is_legacy: bool) -> SysResult {
    let opened = call.opened_fd(fd, libc::ENOTDIR)?;
    call.kernel.fs[opened.inode].directory()?;
    if call.kernel.fs.is_removed(opened.inode) {
        return fail(libc::ENOENT);
    }
    let (mut bytes, mut next) = (Vec::new(), opened.offset);
    call.kernel.fs.note_sighting(call.here, opened.inode, false);
    let listing = call.kernel.list(call.here, opened.inode)?;
    for (position, name, inode) in listing.into_iter().skip_while(|(at, ..)| *at < opened.offset) {
        let (start, len) = (bytes.len(), (Dirent::SIZE + name.len() + 1).next_multiple_of(8));
        if start + len > size as usize {
            if start == 0 {
                return fail(libc::EINVAL);
            }
            break;
        }
        next = position + 1;
        let inode = &call.kernel.fs[inode];
        // The `DT_*` constants are the `S_IF*` bits, shifted.
        let kind = (inode.format() >> 12) as u8;
        bytes.resize(start + Dirent::SIZE, 0);
        Dirent { inode: inode.number, next, len: len as u16, kind }.encode(&mut bytes[start..]);
        bytes.extend(name);
        bytes.resize(start + len, 0);
        if is_legacy {
            bytes[start + Dirent::SIZE - 1..].rotate_left(1);
        }
    }
    call.kernel.report_use(opened.inode, libc::IN_ACCESS);
    call.memory.write(buffer, &bytes)?;
    call.handle(opened.id)?.offset = next;
    Ok(bytes.len())
}
