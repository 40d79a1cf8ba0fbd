//! Opening files, and the working directory and umask of a process.

use super::{Call, check_flags};
use crate::descriptor::Kind;
use crate::disk::Write;
use crate::errno::{Stop, SysResult, fail, unsupported};
use crate::file::File;
use crate::fs::{Body, Look, Parent};
use crate::id::{FileId, Ino};
use crate::memory::Addr;
use crate::scheduler::Channel;
use libc::{
    O_ACCMODE, O_CLOEXEC, O_CREAT, O_DIRECTORY, O_EXCL, O_NOFOLLOW, O_PATH, O_RDONLY, O_TRUNC,
    O_WRONLY,
};
use world::parts::Syscall;

/// The flag that the kernel sets on every open file. glibc defines it as zero.
const O_LARGEFILE: i32 = if cfg!(target_arch = "aarch64") { 0o400_000 } else { 0o100_000 };

/// The bit of `O_TMPFILE` that is not `O_DIRECTORY`.
const O_UNNAMED: i32 = libc::O_TMPFILE & !O_DIRECTORY;

/// The flags that an open file keeps. Linux ignores flags that it does not know.
const KEPT_FLAGS: i32 = O_ACCMODE
    | O_CLOEXEC
    | O_NOFOLLOW
    | libc::O_APPEND
    | libc::O_ASYNC
    | libc::O_DIRECT
    | libc::O_NOATIME
    | libc::O_NONBLOCK
    | libc::O_SYNC
    | libc::O_TMPFILE;

pub(crate) fn openat(
    call: &mut Call<'_>,
    directory: i32,
    path: Addr,
    flags: i32,
    mode: u32,
) -> SysResult {
    let flags = match flags & O_PATH {
        0 => flags & (KEPT_FLAGS | O_CREAT | O_EXCL | O_TRUNC) | O_LARGEFILE,
        _ => flags & (O_PATH | O_CLOEXEC | O_DIRECTORY | O_NOFOLLOW),
    };
    if let Some(file) = call.kernel.scheduler.threads[call.thread].held_file {
        return finish_fifo(call, file, flags);
    }
    let has = move |flag| flags & flag != 0;
    let read_only = flags & O_ACCMODE == O_RDONLY;
    if has(O_CREAT) && has(O_DIRECTORY) || has(O_UNNAMED) && (read_only || !has(O_DIRECTORY)) {
        return fail(libc::EINVAL);
    }
    let (path, mode, here) = (call.path(path)?, mode & 0o7777, call.here);
    call.check_descriptors(1)?;
    let start = call.start(directory, &path)?;
    let follow = !(has(O_NOFOLLOW) || has(O_CREAT) && has(O_EXCL));
    let entry = call.kernel.find_entry(here, start, &path, follow, has(O_CREAT));
    let may_read_old_data = flags & O_ACCMODE != O_WRONLY && !has(O_TRUNC | O_EXCL | O_UNNAMED);
    if may_read_old_data {
        let found = entry.as_ref().ok().and_then(|(_, found)| *found);
        call.kernel.fs.note_look(here, start, &path, found, Look::Open);
    }
    let (at, found) = entry?;
    let inode = match found {
        None if has(O_CREAT) => {
            call.enter_name(Syscall::Create, &at.slot)?;
            call.kernel.create(here, &at, Body::File(File::default()), mode)?
        }
        None => return fail(libc::ENOENT),
        Some(_) if has(O_CREAT) && has(O_EXCL) => return fail(libc::EEXIST),
        Some(inode) if has(O_DIRECTORY) && !call.kernel.fs[inode].is_directory() => {
            return fail(libc::ENOTDIR);
        }
        Some(inode) if has(O_PATH) => inode,
        Some(inode) if has(O_UNNAMED) => {
            call.kernel.create_unnamed(here, inode, mode, !has(O_EXCL))?
        }
        Some(inode) => open_existing(call, inode, flags)?,
    };
    let flags = flags & !(O_CREAT | O_EXCL | O_TRUNC);
    if !has(O_PATH) && matches!(call.kernel.fs[inode].body, Body::Fifo) {
        let file = call.kernel.open_fifo(here, inode, flags)?;
        call.kernel.descriptors.retain(file);
        call.kernel.scheduler.threads[call.thread].held_file = Some(file);
        return finish_fifo(call, file, flags);
    } else if !has(O_PATH) {
        call.kernel.report_use(inode, libc::IN_OPEN);
    }
    Ok(install(call, inode, Some(&at), flags))
}

/// Gives an end of a pipe its descriptor. That of a named pipe first waits for the other end.
fn finish_fifo(call: &mut Call<'_>, file: FileId, flags: i32) -> SysResult {
    let descriptors = &mut call.kernel.descriptors;
    if let Kind::Pipe(end) = descriptors.file(file)?.kind
        && flags & libc::O_NONBLOCK == 0
        && !descriptors.pipes[end.pipe].has_met_partner(end)
    {
        return call.block(&[Channel::File(file)], None);
    }
    let fd = descriptors.duplicate(file, call.here, 0, flags & O_CLOEXEC != 0);
    call.kernel.release_held_file(call.thread);
    Ok(fd as usize)
}

/// Checks that an inode can be opened, and applies `O_TRUNC`.
fn open_existing(call: &mut Call<'_>, inode: Ino, flags: i32) -> SysResult<Ino> {
    let mut access = match flags & O_ACCMODE {
        O_RDONLY => libc::R_OK,
        O_WRONLY => libc::W_OK,
        _ => libc::R_OK | libc::W_OK,
    };
    if flags & O_TRUNC != 0 {
        access |= libc::W_OK;
    }
    match call.kernel.fs[inode].body {
        Body::Symlink(_) | Body::ProcLink(_) => return fail(libc::ELOOP),
        Body::Directory(_) if access != libc::R_OK || flags & O_CREAT != 0 => {
            return fail(libc::EISDIR);
        }
        Body::Socket => return fail(libc::ENXIO),
        _ => call.kernel.permit(inode, access)?,
    }
    let truncates = flags & O_TRUNC != 0 && call.kernel.fs[inode].file().is_ok();
    if access & libc::W_OK != 0 {
        call.kernel.check_not_running(call.here, inode)?;
    }
    call.enter_disk(if truncates { Syscall::Write } else { Syscall::Open }, inode)?;
    if truncates {
        call.kernel.write_file(call.here, inode, Write::Length(0))?;
        *call.kernel.triggers.epochs.entry(call.here).or_default() += 1;
    }
    if call.kernel.current().is_some() {
        call.kernel.fs.note_input(inode);
    }
    Ok(inode)
}

fn install(call: &mut Call<'_>, inode: Ino, at: Option<&Parent>, flags: i32) -> usize {
    let handle = call.kernel.fs.open(inode, at);
    call.kernel.descriptors.open(call.here, Kind::Inode(handle), flags).0 as usize
}

pub(crate) fn memfd_create(call: &mut Call<'_>, name: Addr, flags: u32) -> SysResult {
    const MAX_NAME: usize = 249;
    if flags & libc::MFD_HUGETLB != 0 {
        // The kernel has no `hugetlbfs`.
        return fail(libc::ENOSYS);
    }
    let known =
        libc::MFD_CLOEXEC | libc::MFD_ALLOW_SEALING | libc::MFD_NOEXEC_SEAL | libc::MFD_EXEC;
    check_flags(flags as i32, known as i32)?;
    let name = call.memory.string(name)?;
    if name.len() > MAX_NAME {
        return fail(libc::EINVAL);
    }
    call.check_descriptors(1)?;
    let inode = call.kernel.create_anonymous(call.here, &name);
    let mut seals = if flags & libc::MFD_ALLOW_SEALING == 0 { libc::F_SEAL_SEAL } else { 0 };
    if flags & libc::MFD_NOEXEC_SEAL != 0 {
        call.kernel.fs[inode].mode &= !0o111;
        seals = libc::F_SEAL_EXEC;
    }
    call.kernel.fs[inode].file()?.seals = Some(seals);
    let cloexec = if flags & libc::MFD_CLOEXEC == 0 { 0 } else { O_CLOEXEC };
    Ok(install(call, inode, None, libc::O_RDWR | O_LARGEFILE | cloexec))
}

pub(crate) fn chdir(call: &mut Call<'_>, path: Addr) -> SysResult {
    let inode = call.inode_at(libc::AT_FDCWD, path, 0)?;
    enter(call, inode)
}

pub(crate) fn fchdir(call: &mut Call<'_>, fd: i32) -> SysResult {
    let file = match call.kernel.descriptors.resolve(fd) {
        Err(Stop::Native) => return unsupported("fchdir to a descriptor of the real process"),
        file => file?,
    };
    let inode = call.handle(file)?.inode;
    enter(call, inode)
}

fn enter(call: &mut Call<'_>, directory: Ino) -> SysResult {
    call.kernel.fs[directory].directory()?;
    call.kernel.permit(directory, libc::X_OK)?;
    call.kernel.settings(call.here).working_directory = Some(directory);
    Ok(0)
}

pub(crate) fn getcwd(call: &mut Call<'_>, buffer: Addr, size: usize) -> SysResult {
    let directory = call.kernel.origin(call.here, b".")?;
    if call.kernel.fs.is_removed(directory) {
        return fail(libc::ENOENT);
    }
    let mut path = call.kernel.visible_path(directory);
    path.push(0);
    if path.len() > size {
        return fail(libc::ERANGE);
    }
    call.memory.write(buffer, &path)?;
    Ok(path.len())
}

pub(crate) fn umask(call: &mut Call<'_>, mask: u32) -> SysResult {
    Ok(std::mem::replace(&mut call.kernel.settings(call.here).umask, mask & 0o777) as usize)
}
