//! Locks, and the `fcntl` and `ioctl` commands that are specific to files.

use super::{Call, Opened, unsigned};
use crate::errno::{SysResult, fail, unsupported};
use crate::fs::{Body, Lock, Lockable, Owner};
use crate::id::{FileId, local_pid};
use crate::memory::{Addr, plain};
use crate::scheduler::Channel;
use crate::syscall::flags::*;
use crate::syscall::io::with_file;

plain! {
    /// `struct flock`.
    struct Flock {
        kind: i16, whence: i16, padding: u32, start: i64, len: i64, pid: i32, more_padding: u32,
    }
}

/// An open file of any kind, as the calls on locks see it.
#[derive(Clone, Copy)]
struct LockedFile {
    object: Lockable,
    is_readable: bool,
    is_writable: bool,
    /// Its position and its length. Both are zero for a pipe or a socket.
    offset: u64,
    len: u64,
}

impl LockedFile {
    fn of(call: &mut Call<'_>, id: FileId) -> SysResult<Self> {
        let object = call.kernel.lockable(id)?;
        let mode = call.kernel.descriptors.file(id)?.flags & libc::O_ACCMODE;
        let is_readable = matches!(mode, libc::O_RDONLY | libc::O_RDWR);
        let is_writable = matches!(mode, libc::O_WRONLY | libc::O_RDWR);

        let mut file = Self { object, is_readable, is_writable, offset: 0, len: 0 };
        if let Lockable::Inode(inode) = object {
            file.offset = call.handle(id)?.offset;
            file.len = call.kernel.fs[inode].file().map_or(0, |contents| contents.len());
        }
        Ok(file)
    }
}

/// Handles the commands for seals and write hints.
pub(crate) fn fcntl(call: &mut Call<'_>, file: FileId, command: i32, argument: usize) -> SysResult {
    let opened = call.opened(file, libc::EINVAL)?;
    match command {
        F_ADD_SEALS | F_GET_SEALS => seal(call, opened, command, argument as i32),
        _ => write_hint(call, opened, command, Addr(argument)),
    }
}

/// Handles the commands of `fcntl` for record locks.
pub(crate) fn lock_records(
    call: &mut Call<'_>,
    file: FileId,
    command: i32,
    address: Addr,
) -> SysResult {
    let locked = LockedFile::of(call, file)?;

    let owner = match command {
        F_GETLK | F_SETLK | F_SETLKW => Owner::Process(call.pid()),
        _ => Owner::Description(file),
    };
    let request: Flock = call.memory.get(address)?;
    let lock = decode_lock(locked, owner, request)?;
    if owner == Owner::Description(file) && request.pid != 0 {
        return fail(libc::EINVAL);
    }
    match (command, i32::from(request.kind)) {
        (F_GETLK | F_OFD_GETLK, libc::F_RDLCK | libc::F_WRLCK) => {
            call.memory.put(address, &describe_conflict(call, &lock, request))?;
            Ok(0)
        }
        (F_GETLK | F_OFD_GETLK, _) => fail(libc::EINVAL),
        (_, libc::F_UNLCK) => {
            release(call, &lock);
            Ok(0)
        }
        (_, libc::F_RDLCK) if !locked.is_readable => fail(libc::EBADF),
        (_, libc::F_WRLCK) if !locked.is_writable => fail(libc::EBADF),
        (_, libc::F_RDLCK | libc::F_WRLCK) => {
            acquire(call, lock, matches!(command, F_SETLKW | F_OFD_SETLKW))
        }
        _ => fail(libc::EINVAL),
    }
}

/// Reads a memory file's seals, or adds to them.
fn seal(call: &mut Call<'_>, opened: Opened, command: i32, new: i32) -> SysResult {
    /// The five seals of Linux 6.1, from `F_SEAL_SEAL` to `F_SEAL_FUTURE_WRITE`.
    const KNOWN: i32 = 0x1f;
    let is_mapped = call.kernel.fs.maps.may_store(opened.inode);
    match call.kernel.fs[opened.inode].file().ok().and_then(|file| file.seals.as_mut()) {
        Some(seals) if command == F_GET_SEALS => Ok(*seals as usize),
        _ if command == F_ADD_SEALS && !opened.is_writable() => fail(libc::EPERM),
        None => fail(libc::EINVAL),
        Some(_) if new & !KNOWN != 0 => fail(libc::EINVAL),
        Some(seals) if *seals & libc::F_SEAL_SEAL != 0 => fail(libc::EPERM),
        Some(seals) if new & !*seals & libc::F_SEAL_WRITE != 0 && is_mapped => fail(libc::EBUSY),
        Some(seals) => {
            *seals |= new;
            Ok(0)
        }
    }
}

fn write_hint(call: &mut Call<'_>, opened: Opened, command: i32, address: Addr) -> SysResult {
    const RWH_WRITE_LIFE_EXTREME: u64 = 5;
    let hint = &mut call.kernel.fs[opened.inode].write_hint;
    if command == F_GET_RW_HINT {
        return Ok(call.memory.put(address, &u64::from(*hint)).map(|()| 0)?);
    }
    let new @ ..=RWH_WRITE_LIFE_EXTREME = call.memory.get::<u64>(address)? else {
        return fail(libc::EINVAL);
    };
    *hint = new as u8;
    Ok(0)
}

/// Converts a request to the lock that it describes. A length of 0 reaches to the end of the file,
/// and a negative one covers the bytes before the start.
fn decode_lock(locked: LockedFile, owner: Owner, request: Flock) -> SysResult<Lock> {
    let base = match i32::from(request.whence) {
        libc::SEEK_SET => 0,
        libc::SEEK_CUR => locked.offset,
        libc::SEEK_END => locked.len,
        _ => return fail(libc::EINVAL),
    };
    let Some(anchor) = request.start.checked_add(base as i64) else { return fail(libc::EOVERFLOW) };
    let start = unsigned(anchor)?;
    let (start, end) = match request.len {
        0 => (start, Lock::END),
        len @ 1.. => (start, start + len as u64),
        len => (unsigned(anchor + len)?, start),
    };
    if end > Lock::END {
        return fail(libc::EOVERFLOW);
    }
    let exclusive = i32::from(request.kind) == libc::F_WRLCK;
    Ok(Lock { object: locked.object, owner, exclusive, start, end })
}

/// Returns the answer of `F_GETLK`.
fn describe_conflict(call: &Call<'_>, wanted: &Lock, request: Flock) -> Flock {
    let Some(held) = call.kernel.fs.locks.conflict(wanted) else {
        return Flock { kind: libc::F_UNLCK as i16, ..request };
    };
    Flock {
        kind: if held.exclusive { libc::F_WRLCK } else { libc::F_RDLCK } as i16,
        whence: libc::SEEK_SET as i16,
        start: held.start as i64,
        len: if held.end == Lock::END { 0 } else { (held.end - held.start) as i64 },
        pid: match held.owner {
            Owner::Process(pid) => local_pid(pid),
            Owner::Description(_) | Owner::Flock(_) => -1,
        },
        ..request
    }
}

pub(crate) fn flock(call: &mut Call<'_>, fd: i32, operation: i32) -> SysResult {
    let wait = operation & libc::LOCK_NB == 0;
    let operation = operation & !libc::LOCK_NB;
    if ![libc::LOCK_SH, libc::LOCK_EX, libc::LOCK_UN].contains(&operation) {
        return fail(libc::EINVAL);
    }
    with_file(call, fd, |call, file| lock_whole_file(call, file, operation, wait))
}

fn lock_whole_file(call: &mut Call<'_>, file: FileId, operation: i32, wait: bool) -> SysResult {
    let locked = LockedFile::of(call, file)?;

    let owner = Owner::Flock(file);
    let exclusive = operation == libc::LOCK_EX;
    let lock = Lock { object: locked.object, owner, exclusive, start: 0, end: Lock::END };
    if operation == libc::LOCK_UN {
        release(call, &lock);
        return Ok(0);
    }
    if !locked.is_readable && !locked.is_writable {
        return fail(libc::EBADF);
    }
    // A conversion is not atomic: the old lock is dropped even if the new one is not granted.
    if !call.progress.restarted && call.kernel.fs.locks.conflict(&lock).is_some() {
        release(call, &lock);
    }
    acquire(call, lock, wait)
}

fn acquire(call: &mut Call<'_>, lock: Lock, wait: bool) -> SysResult {
    if call.kernel.fs.locks.conflict(&lock).is_some() {
        return if wait { wait_for_lock(call, lock) } else { fail(libc::EAGAIN) };
    }
    call.kernel.fs.locks.insert(lock);
    // A shared lock may have replaced an exclusive one.
    if !lock.exclusive {
        call.kernel.wake_all(Channel::FileLock);
    }
    Ok(0)
}

fn wait_for_lock(call: &mut Call<'_>, lock: Lock) -> SysResult {
    let waiting = Vec::from_iter(call.kernel.scheduler.waiters.on(Channel::FileLock));
    if call.kernel.fs.locks.would_deadlock(&lock, &waiting) {
        return fail(libc::EDEADLK);
    }
    call.kernel.fs.locks.wanted.insert(call.thread, lock);
    call.block(&[Channel::FileLock], None)
}

fn release(call: &mut Call<'_>, lock: &Lock) {
    // An unlock may end a transaction, so start a new epoch: see `Effect::epoch`.
    *call.kernel.triggers.epochs.entry(call.here).or_default() += 1;
    call.kernel.fs.locks.remove(lock);
    call.kernel.wake_all(Channel::FileLock);
}

pub(crate) fn ioctl(call: &mut Call<'_>, file: FileId, request: u32, argument: Addr) -> SysResult {
    // The second byte of a request names its driver. A file on ext4 has none of these drivers, so
    // their requests fail with `ENOTTY`.
    const TERMINAL: u32 = b'T' as u32;
    const BLOCK_DEVICE: u32 = 0x12;
    const F2FS: u32 = 0xf5;
    let opened = call.opened(file, libc::ENOTTY)?;
    match (request.into(), &call.kernel.fs[opened.inode].body) {
        (libc::FIONREAD, Body::File(file)) => {
            call.memory.put(argument, &(file.len().wrapping_sub(opened.offset) as i32))?;
            Ok(0)
        }
        // As on ext4, files cannot share their blocks.
        (libc::FICLONE | libc::FICLONERANGE, _) => fail(libc::EOPNOTSUPP),
        (libc::FS_IOC_GETFLAGS | libc::FS_IOC_SETFLAGS, _) => fail(libc::ENOTTY),
        _ if [TERMINAL, BLOCK_DEVICE, F2FS].contains(&(request >> 8 & 0xff)) => fail(libc::ENOTTY),
        _ => unsupported(format!("ioctl({request:#x}) on a file")),
    }
}
