//! Reading and changing the metadata of inodes and file systems.

use super::{Call, check_flags};
use crate::credentials::{CAP_CHOWN, CAP_FSETID, Ownership, UNCHANGED};
use crate::descriptor::Kind;
use crate::disk::PAGE;
use crate::errno::{Errno, SysResult, fail};
use crate::fs::{Body, LONG_AGO, Mount, VOLUME_MAJOR, VolumeId};
use crate::id::{FileId, Ino};
use crate::memory::{Addr, Plain, Timespec, plain};
use libc::{AT_EMPTY_PATH, AT_FDCWD, AT_SYMLINK_NOFOLLOW};

const STAT_FLAGS: i32 =
    AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH | libc::AT_NO_AUTOMOUNT | libc::AT_STATX_SYNC_TYPE;

plain! {
    /// The start of `struct statx`. A `statx_timestamp` has the layout of a `timespec`.
    struct Statx {
        mask: u32, block_size: u32, attributes: u64, links: u32, user: u32, group: u32, mode: u32,
        inode: u64, size: u64, blocks: u64, attributes_mask: u64,
        accessed: Timespec, created: Timespec, changed: Timespec, modified: Timespec,
        special_major: u32, special_minor: u32, major: u32, minor: u32,
    }
}

#[cfg(target_arch = "x86_64")]
plain! {
    /// `struct stat`.
    struct Stat {
        device: u64, inode: u64, links: u64, mode: u32, user: u32, group: u32, padding: u32,
        special: u64, size: u64, block_size: u64, blocks: u64,
        accessed: Timespec, modified: Timespec, changed: Timespec, unused: [u8; 24],
    }
}

#[cfg(not(target_arch = "x86_64"))]
plain! {
    /// `struct stat`.
    struct Stat {
        device: u64, inode: u64, mode: u32, links: u32, user: u32, group: u32,
        special: u64, padding: u64, size: u64, block_size: u32, more_padding: u32, blocks: u64,
        accessed: Timespec, modified: Timespec, changed: Timespec, unused: [u8; 8],
    }
}

const _: () = assert!(Stat::SIZE == size_of::<libc::stat>());

impl From<Statx> for Stat {
    fn from(status: Statx) -> Self {
        Self {
            device: libc::makedev(status.major, status.minor),
            inode: status.inode,
            links: status.links as _,
            mode: status.mode,
            user: status.user,
            group: status.group,
            special: libc::makedev(status.special_major, status.special_minor),
            size: status.size,
            block_size: status.block_size as _,
            blocks: status.blocks,
            accessed: status.accessed,
            modified: status.modified,
            changed: status.changed,
            ..Self::default()
        }
    }
}

/// Returns the status of something that has no inode of its own, such as a socket.
fn anonymous_status(mode: u32, inode: u64, Ownership { user, group }: Ownership) -> Statx {
    Statx {
        mask: libc::STATX_BASIC_STATS | libc::STATX_BTIME,
        block_size: PAGE as u32,
        links: 1,
        user,
        group,
        mode,
        inode,
        accessed: LONG_AGO,
        created: LONG_AGO,
        changed: LONG_AGO,
        modified: LONG_AGO,
        minor: 2,
        ..Statx::default()
    }
}

/// Returns the major and minor number of a mount's device.
///
/// A disk gets a new number whenever its machine's process restarts. SQLite and others track locked
/// files in statics, by device and inode, and would otherwise mistake the crashed process's locks
/// for live ones.
fn device_numbers(call: &Call<'_>, mount: Mount) -> (u32, u32) {
    match mount {
        Mount::System => (0, 2),
        Mount::Overlay => (0, 3),
        Mount::Disk(machine) => {
            (256 + machine.0 as u32, call.kernel.machines[machine.0].incarnation)
        }
    }
}

/// Returns an inode's owner. Outside a container, the one user owns every file.
fn visible_owner(call: &Call<'_>, inode: Ino) -> Ownership {
    call.kernel.container().map_or(Ownership::HOST, |_| call.kernel.fs[inode].owner)
}

fn inode_status(call: &Call<'_>, inode: Ino) -> Statx {
    let owner = visible_owner(call, inode);
    let (links, inode) = (call.kernel.fs.links(inode), &call.kernel.fs[inode]);
    let (size, allocated, (special_major, special_minor)) = match &inode.body {
        Body::File(file) => (file.len(), file.allocated(), (0, 0)),
        Body::Directory(_) => (PAGE, PAGE, (0, 0)),
        Body::Symlink(target) => (target.len() as u64, 0, (0, 0)),
        Body::Device(device) => (0, 0, device.numbers()),
        Body::ProcLink(_) | Body::Socket | Body::Fifo => (0, 0, (0, 0)),
    };
    let (major, minor) = match inode.volume {
        VolumeId(0) => device_numbers(call, inode.mount),
        VolumeId(minor) => (VOLUME_MAJOR, minor),
    };
    Statx {
        links,
        size,
        blocks: allocated / 512,
        accessed: inode.accessed,
        created: inode.created,
        changed: inode.changed,
        modified: inode.modified,
        special_major,
        special_minor,
        major,
        minor,
        ..anonymous_status(inode.format() | inode.mode, inode.number, owner)
    }
}

/// Returns the permissions of a socket or an unnamed pipe, which have no inode to keep them.
fn own_permissions<'a>(call: &'a mut Call<'_>, file: FileId) -> SysResult<Option<&'a mut u32>> {
    Ok(match call.kernel.descriptors.file(file)?.kind {
        Kind::Socket(socket) => Some(&mut call.kernel.net.common(socket).permissions),
        Kind::Pipe(end) => {
            let pipe = &mut call.kernel.descriptors.pipes[end.pipe];
            (!pipe.is_named).then_some(&mut pipe.permissions)
        }
        _ => None,
    })
}

fn descriptor_status(call: &mut Call<'_>, fd: i32) -> SysResult<Statx> {
    let file = call.kernel.descriptors.resolve(fd)?;
    if let Some(inode) = call.kernel.fifo_of(file) {
        return Ok(inode_status(call, inode));
    }
    let own = call.kernel.credentials();
    let owner = Ownership { user: own.user.file, group: own.group.file };
    let permissions = own_permissions(call, file)?.map_or(0o600, |own| *own);
    Ok(match &call.kernel.descriptors.file(file)?.kind {
        &Kind::Inode(handle) => inode_status(call, handle.inode),
        kind => anonymous_status(kind.mode() | permissions, kind.inode_number(file), owner),
    })
}

fn status_at(call: &mut Call<'_>, directory: i32, path: Addr, flags: i32) -> SysResult<Statx> {
    check_flags(flags, STAT_FLAGS)?;
    let no_path = path.is_null() && flags & AT_EMPTY_PATH != 0;
    if directory != AT_FDCWD && (no_path || call.names_descriptor(path, flags)?) {
        return descriptor_status(call, directory);
    }
    let inode = call.look_at(directory, path, flags)?;
    Ok(inode_status(call, inode))
}

pub(crate) fn fstat(call: &mut Call<'_>, fd: i32, buffer: Addr) -> SysResult {
    let status = descriptor_status(call, fd)?;
    call.memory.put(buffer, &Stat::from(status))?;
    Ok(0)
}

pub(crate) fn fstatat(
    call: &mut Call<'_>,
    directory: i32,
    path: Addr,
    buffer: Addr,
    flags: i32,
) -> SysResult {
    let status = status_at(call, directory, path, flags)?;
    call.memory.put(buffer, &Stat::from(status))?;
    Ok(0)
}

pub(crate) fn statx(
    call: &mut Call<'_>,
    directory: i32,
    path: Addr,
    flags: i32,
    mask: u32,
    buffer: Addr,
) -> SysResult {
    const RESERVED: u32 = 1 << 31;
    if mask & RESERVED != 0 || flags & libc::AT_STATX_SYNC_TYPE == libc::AT_STATX_SYNC_TYPE {
        return fail(libc::EINVAL);
    }
    let mut bytes = [0; 256];
    status_at(call, directory, path, flags)?.encode(&mut bytes[..Statx::SIZE]);
    call.memory.put(buffer, &bytes)?;
    Ok(0)
}

plain! {
    /// `struct statfs`.
    struct Statfs {
        kind: u64, block_size: u64, blocks: u64, free: u64, available: u64, inodes: u64,
        free_inodes: u64, id: u64, name_max: u64, fragment_size: u64, flags: u64, unused: [u8; 32],
    }
}

pub(crate) fn statfs(call: &mut Call<'_>, path: Addr, buffer: Addr) -> SysResult {
    let inode = call.inode_at(AT_FDCWD, path, 0)?;
    describe_mount(call, Some(inode), buffer)
}

pub(crate) fn fstatfs(call: &mut Call<'_>, fd: i32, buffer: Addr) -> SysResult {
    let file = call.kernel.descriptors.resolve(fd)?;
    let inode = call.handle(file).ok().map(|handle| handle.inode);
    describe_mount(call, inode, buffer)
}

/// Describes a disk as 256 GiB of ext4. It is half full, unless a fault has filled it.
fn describe_mount(call: &mut Call<'_>, inode: Option<Ino>, buffer: Addr) -> SysResult {
    const BLOCKS: u64 = (256 << 30) / PAGE;
    const ST_VALID: u64 = 0x20;
    let fs = &mut call.kernel.fs;
    let mount = inode.map_or(Mount::System, |inode| fs[inode].mount);
    let full = matches!(mount, Mount::Disk(machine) if fs.faults(machine).is_some_and(|f| f.full));
    let free = if full { 0 } else { BLOCKS / 2 };
    let (major, minor) = device_numbers(call, mount);
    let status = Statfs {
        kind: if mount == Mount::System { libc::TMPFS_MAGIC } else { libc::EXT4_SUPER_MAGIC }
            as u64,
        block_size: PAGE,
        blocks: BLOCKS,
        free,
        available: free,
        inodes: BLOCKS / 4,
        free_inodes: BLOCKS / 8,
        id: libc::makedev(major, minor),
        name_max: 255,
        fragment_size: PAGE,
        flags: ST_VALID | libc::ST_NOATIME,
        unused: [0; 32],
    };
    call.memory.put(buffer, &status)?;
    Ok(0)
}

pub(crate) fn faccessat(call: &mut Call<'_>, directory: i32, path: Addr, mode: i32) -> SysResult {
    faccessat2(call, directory, path, mode, 0)
}

pub(crate) fn faccessat2(
    call: &mut Call<'_>,
    directory: i32,
    path: Addr,
    mode: i32,
    flags: i32,
) -> SysResult {
    check_flags(mode, libc::R_OK | libc::W_OK | libc::X_OK)?;
    check_flags(flags, libc::AT_EACCESS | AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH)?;
    let inode = call.look_at(directory, path, flags)?;
    match flags & libc::AT_EACCESS {
        0 => call.kernel.permit_as(&call.kernel.credentials().of_real_user(), inode, mode)?,
        _ => call.kernel.permit(inode, mode)?,
    }
    Ok(0)
}

/// Returns the inode of a descriptor whose metadata is to be changed. A socket has none.
fn changeable(call: &mut Call<'_>, fd: i32) -> SysResult<Option<Ino>> {
    let file = call.kernel.descriptors.resolve(fd)?;
    if call.handle(file).is_err() {
        return Ok(call.kernel.fifo_of(file));
    }
    Ok(Some(call.opened(file, libc::EBADF)?.inode))
}

fn set_mode(call: &mut Call<'_>, inode: Ino, mode: u32) -> SysResult {
    let now = call.kernel.timestamp(call.here);
    if call.kernel.fs[inode].is_symlink() {
        return fail(libc::EOPNOTSUPP);
    }
    call.kernel.check_owner(inode)?;
    let own = call.kernel.credentials();
    let may_set_group = own.is_member(visible_owner(call, inode).group) || own.has(CAP_FSETID);
    let mode = if may_set_group { mode } else { mode & !libc::S_ISGID };
    call.kernel.report_use(inode, libc::IN_ATTRIB);
    let inode = &mut call.kernel.fs[inode];
    (inode.mode, inode.changed) = (mode & 0o7777, now);
    Ok(0)
}

pub(crate) fn fchmod(call: &mut Call<'_>, fd: i32, mode: u32) -> SysResult {
    let file = call.kernel.descriptors.resolve(fd)?;
    if let Some(permissions) = own_permissions(call, file)? {
        *permissions = mode & 0o7777;
        return Ok(0);
    }
    changeable(call, fd)?.map_or(Ok(0), |inode| set_mode(call, inode, mode))
}

pub(crate) fn fchmodat(call: &mut Call<'_>, directory: i32, path: Addr, mode: u32) -> SysResult {
    fchmodat2(call, directory, path, mode, 0)
}

pub(crate) fn fchmodat2(
    call: &mut Call<'_>,
    directory: i32,
    path: Addr,
    mode: u32,
    flags: i32,
) -> SysResult {
    check_flags(flags, AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH)?;
    let inode = call.inode_at(directory, path, flags)?;
    set_mode(call, inode, mode)
}

/// Handles `chown`. Without a capability, an owner can only choose among its own groups.
fn set_owner(call: &mut Call<'_>, inode: Option<Ino>, user: u32, group: u32) -> SysResult {
    let own = call.kernel.credentials();
    let unnamed = Ownership { user: own.user.file, group: own.group.file };
    let old = inode.map_or(unnamed, |inode| visible_owner(call, inode));
    let new = Ownership {
        user: if user == UNCHANGED { old.user } else { user },
        group: if group == UNCHANGED { old.group } else { group },
    };
    inode.map_or(Ok(()), |inode| call.kernel.check_writable(inode))?;
    let is_allowed = [old.user, new.user] == [own.user.file; 2]
        && (new.group == old.group || own.is_member(new.group));
    if user & group != UNCHANGED && !is_allowed && !own.has(CAP_CHOWN) {
        return fail(libc::EPERM);
    }
    if let Some(inode) = inode {
        if user & group != UNCHANGED {
            call.kernel.report_use(inode, libc::IN_ATTRIB);
        }
        let (now, is_contained) =
            (call.kernel.timestamp(call.here), call.kernel.container().is_some());
        let inode = &mut call.kernel.fs[inode];
        inode.changed = now;
        if is_contained {
            inode.owner = new;
        }
        if !inode.is_directory() {
            let group = if inode.mode & libc::S_IXGRP == 0 { 0 } else { libc::S_ISGID };
            inode.mode &= !(libc::S_ISUID | group);
        }
    }
    Ok(0)
}

pub(crate) fn fchown(call: &mut Call<'_>, fd: i32, user: u32, group: u32) -> SysResult {
    let inode = changeable(call, fd)?;
    set_owner(call, inode, user, group)
}

pub(crate) fn fchownat(
    call: &mut Call<'_>,
    directory: i32,
    path: Addr,
    user: u32,
    group: u32,
    flags: i32,
) -> SysResult {
    check_flags(flags, AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH)?;
    let inode = call.inode_at(directory, path, flags)?;
    set_owner(call, Some(inode), user, group)
}

pub(crate) fn utimensat(
    call: &mut Call<'_>,
    directory: i32,
    path: Addr,
    times: Addr,
    flags: i32,
) -> SysResult {
    let times = pair(call, times)?;
    set_times(call, directory, path, times, flags)
}

/// Reads an array of two values, unless the address is null.
pub(super) fn pair<T: Plain>(call: &Call<'_>, array: Addr) -> SysResult<Option<[T; 2]>> {
    let Some(first) = call.memory.get_optional(array)? else { return Ok(None) };
    Ok(Some([first, call.memory.get(array.offset(T::SIZE))?]))
}

/// Sets the times of the last access and the last modification. `None` means now.
pub(super) fn set_times(
    call: &mut Call<'_>,
    directory: i32,
    path: Addr,
    times: Option<[Timespec; 2]>,
    flags: i32,
) -> SysResult {
    let now = call.kernel.timestamp(call.here);
    let is_touch = times.is_none_or(|times| times.iter().all(|time| time.nanos == libc::UTIME_NOW));
    let times = times.unwrap_or([now; 2]);
    if times.iter().all(|time| time.nanos == libc::UTIME_OMIT) {
        return Ok(0);
    }
    let inode = if path.is_null() && directory != AT_FDCWD {
        check_flags(flags, 0)?;
        changeable(call, directory)?
    } else {
        check_flags(flags, AT_SYMLINK_NOFOLLOW | AT_EMPTY_PATH)?;
        Some(call.inode_at(directory, path, flags)?)
    };
    let Some(id) = inode else { return Ok(0) };
    match call.kernel.check_owner(id) {
        Err(Errno(libc::EPERM)) if is_touch => call.kernel.permit(id, libc::W_OK)?,
        result => result?,
    }
    let inode = &mut call.kernel.fs[id];
    let choose = |time: Timespec, old| match time.nanos {
        libc::UTIME_OMIT => Ok(old),
        libc::UTIME_NOW => Ok(now),
        0..1_000_000_000 => Ok(time),
        _ => Err(Errno(libc::EINVAL)),
    };
    (inode.accessed, inode.modified, inode.changed) =
        (choose(times[0], inode.accessed)?, choose(times[1], inode.modified)?, now);
    let event = match times.map(|time| time.nanos) {
        [libc::UTIME_OMIT, _] => libc::IN_MODIFY,
        [_, libc::UTIME_OMIT] => libc::IN_ACCESS,
        _ => libc::IN_ATTRIB,
    };
    call.kernel.report_use(id, event);
    Ok(0)
}

/// Handles the calls on extended attributes that take a path. No file system here has any.
pub(crate) fn xattr(call: &mut Call<'_>, path: Addr) -> SysResult {
    call.inode_at(AT_FDCWD, path, 0)?;
    fail(libc::EOPNOTSUPP)
}

/// Like [`xattr`], for the calls that do not follow a symbolic link.
pub(crate) fn lxattr(call: &mut Call<'_>, path: Addr) -> SysResult {
    call.inode_at(AT_FDCWD, path, AT_SYMLINK_NOFOLLOW)?;
    fail(libc::EOPNOTSUPP)
}

/// Like [`xattr`], for the calls that take a descriptor.
pub(crate) fn fxattr(call: &mut Call<'_>, fd: i32) -> SysResult {
    call.opened_fd(fd, libc::EOPNOTSUPP)?;
    fail(libc::EOPNOTSUPP)
}
