//! Calls on descriptors and files. A file operation runs on the real file, and is also reported to
//! the simulated disk.

use super::sockets::write as write_socket;
use super::sockets::{done, gather, read as read_socket, room, scatter};
use super::time::random;
use super::{Answer, bytes_at, calls, room_at};
use crate::disk::{Entry, Write};
use crate::log::{What, shown};
use crate::machine::Id;
use crate::threads::{Held, Wait, wait};
use libc::{c_char, c_int, c_uint, c_ulong, c_void, iovec, mode_t, off64_t, size_t, ssize_t};
use std::ffi::{CStr, OsStr};
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use world::parts::nanos;

/// How long a write takes. Something else can happen before it, such as the end of its process.
const WRITE: u64 = 20_000;

/// Something on a machine's disk that a descriptor names.
#[derive(Clone, Copy)]
pub(crate) struct Opened {
    disk: Id,
    entry: Entry,
    /// Every write is synced.
    synced: bool,
}

/// Where the real kernel says that a descriptor leads.
fn link(fd: c_int) -> PathBuf {
    std::fs::read_link(format!("/proc/self/fd/{fd}")).unwrap_or_default()
}

/// A path that a call is given, as the real kernel sees it.
///
/// # Safety
/// It is a path.
unsafe fn path(folder: c_int, path: *const c_char) -> PathBuf {
    // SAFETY: as the caller says.
    let path = Path::new(OsStr::from_bytes(unsafe { CStr::from_ptr(path) }.to_bytes()));
    let whole = match folder {
        libc::AT_FDCWD => std::env::current_dir().unwrap_or_default().join(path),
        _ => link(folder).join(path),
    };
    let parent = whole.parent().and_then(|parent| parent.canonicalize().ok());
    match (parent, whole.file_name()) {
        (Some(parent), Some(name)) => parent.join(name),
        _ => whole,
    }
}

/// The disk that a path is on, and its name there.
fn place(kernel: &Held, path: &Path) -> Option<(Id, PathBuf)> {
    kernel
        .machines
        .iter()
        .enumerate()
        .find_map(|(machine, there)| Some((Id(machine), there.disk.as_ref()?.name(path)?)))
}

fn on_disk<T>(
    kernel: &mut Held,
    disk: Id,
    act: impl FnOnce(&mut crate::disk::Disk) -> T,
) -> Option<T> {
    kernel.machines[disk.0].disk.as_mut().map(act)
}

/// Opens a file, and remembers which one it is.
fn open_at(real: impl FnOnce() -> c_int, flags: c_int) -> Answer<c_int> {
    let fd = real();
    if fd < 0 {
        return Some(Err(errno()));
    }
    let path = link(fd);
    let mut kernel = Held::now();
    if ["/dev/urandom", "/dev/random"].iter().any(|random| path == Path::new(random)) {
        kernel.random.insert(fd);
    }
    let Some((disk, name)) = place(&kernel, &path) else { return Some(Ok(fd)) };
    let opened = on_disk(&mut kernel, disk, |disk| {
        let entry = disk.opened(&name);
        if let (Entry::File(file), true) = (entry, flags & libc::O_TRUNC > 0) {
            disk.written(file, Write::Length(0));
        }
        entry
    });
    if let Some(entry) = opened {
        // What the test itself writes was there before anything happened.
        let synced = flags & (libc::O_SYNC | libc::O_DSYNC) > 0 || kernel.here() != disk;
        kernel.files.insert(fd, Opened { disk, entry, synced });
        if synced && flags & libc::O_ACCMODE != libc::O_RDONLY {
            sync_now(&mut kernel, fd);
        }
    }
    Some(Ok(fd))
}

fn errno() -> c_int {
    std::io::Error::last_os_error().raw_os_error().unwrap_or(libc::EIO)
}

/// The file's contents are on its disk.
fn sync_now(kernel: &mut Held, fd: c_int) {
    let Some(&Opened { disk, entry, .. }) = kernel.files.get(&fd) else { return };
    on_disk(kernel, disk, |disk| {
        disk.sync(entry, || std::fs::read(format!("/proc/self/fd/{fd}")));
    });
}

/// Something is written to a file: by whom, and what of it the disk is told.
fn written(
    fd: c_int,
    real: impl FnOnce() -> ssize_t,
    write: impl FnOnce(usize) -> Option<Write>,
) -> Answer<ssize_t> {
    let kernel = Held::now();
    let Opened { disk, entry, synced } = *kernel.files.get(&fd)?;
    let until = kernel.now + WRITE;
    let (mut kernel, _) = wait(kernel, Wait::Time, Some(until));
    let full = on_disk(&mut kernel, disk, |disk| {
        disk.refused |= disk.full;
        disk.full
    });
    if full == Some(true) {
        return Some(Err(libc::ENOSPC));
    }
    let count = real();
    if count < 0 {
        return Some(Err(errno()));
    }
    let Entry::File(file) = entry else { return Some(Ok(count)) };
    let write = write(count as usize);
    let name = on_disk(&mut kernel, disk, |disk| disk.shown(entry)).unwrap_or_default();
    let text = match &write {
        Some(Write::At(_, bytes)) => format!("{} to {name}", shown(bytes)),
        Some(Write::Length(length)) => format!("the length of {name}: {length}"),
        None => format!("to {name}"),
    };
    kernel.uses.disk = true;
    kernel.note(What::Write, None, text);
    on_disk(&mut kernel, disk, |disk| match write {
        Some(write) => disk.written(file, write),
        None => disk.unseen(file),
    });
    if synced {
        sync_now(&mut kernel, fd);
    }
    Some(Ok(count))
}

/// Where a write has begun that has just ended.
fn begun(fd: c_int, count: usize) -> u64 {
    // SAFETY: it only asks.
    let end = unsafe { libc::lseek64(fd, 0, libc::SEEK_CUR) };
    (end as u64).saturating_sub(count as u64)
}

/// A sync takes its time, and may fail.
/// The real disk is asked for nothing: it would only take its time.
fn synced(fd: c_int) -> Answer<c_int> {
    let mut kernel = Held::now();
    let Opened { disk, entry, .. } = *kernel.files.get(&fd)?;
    let slower = on_disk(&mut kernel, disk, |disk| disk.slower).unwrap_or(0);
    let until = kernel.now + nanos(kernel.config.sync) + slower;
    let (mut kernel, _) = wait(kernel, Wait::Time, Some(until));
    let name = on_disk(&mut kernel, disk, |disk| disk.shown(entry)).unwrap_or_default();
    kernel.uses.disk = true;
    let failed = on_disk(&mut kernel, disk, |disk| {
        let fails = std::mem::take(&mut disk.fails);
        if fails {
            disk.sync_failed(entry);
        }
        fails
    });
    if failed == Some(true) {
        kernel.note(What::Sync, None, format!("{name} fails"));
        return Some(Err(libc::EIO));
    }
    kernel.note(What::Sync, None, name.clone());
    sync_now(&mut kernel, fd);
    Some(Ok(0))
}

/// Names have changed, if that has worked.
fn renamed(
    result: c_int,
    paths: &[PathBuf],
    change: impl FnOnce(&mut crate::disk::Disk, Vec<PathBuf>),
    text: &str,
) -> Answer<c_int> {
    if result < 0 {
        return Some(Err(errno()));
    }
    let mut kernel = Held::now();
    let places: Option<Vec<_>> = paths.iter().map(|path| place(&kernel, path)).collect();
    let Some(places) = places else { return Some(Ok(result)) };
    let Some(&(disk, _)) = places.first() else { return Some(Ok(result)) };
    let names: Vec<PathBuf> = places.into_iter().map(|(_, name)| name).collect();
    let shown: Vec<String> = names.iter().map(|name| name.display().to_string()).collect();
    let test = kernel.here() != disk;
    kernel.note(What::Name, None, format!("{text} {}", shown.join(" to ")));
    on_disk(&mut kernel, disk, |disk| {
        let folder = names.last().and_then(|name| name.parent()).map(Path::to_owned);
        change(disk, names);
        if let (true, Some(folder)) = (test, folder) {
            disk.sync_folder(&folder);
        }
    });
    Some(Ok(result))
}

fn removed(result: c_int, paths: &[PathBuf]) -> Answer<c_int> {
    let removed = |disk: &mut crate::disk::Disk, names: Vec<PathBuf>| {
        names.into_iter().for_each(|name| disk.removed(name));
    };
    renamed(result, paths, removed, "removes")
}

/// Another number for the same thing.
fn doubled(fd: c_int, real: impl FnOnce() -> c_int) -> Answer<c_int> {
    let new = real();
    if new < 0 {
        return Some(Err(errno()));
    }
    let mut kernel = Held::now();
    if let Some(&socket) = kernel.net.fds.get(&fd) {
        kernel.net.fds.insert(new, socket);
        kernel.socket(socket).fds += 1;
    }
    if let Some(&opened) = kernel.files.get(&fd) {
        kernel.files.insert(new, opened);
    }
    if kernel.random.contains(&fd) {
        kernel.random.insert(new);
    }
    Some(Ok(new))
}

macro_rules! opens {
    ($($name:ident $at:ident)*) => {
        calls! {$(
            // The mode is only there if a file is made.
            fn $name(path: *const c_char, flags: c_int, mode: mode_t) -> c_int {
                open_at(|| crate::real::real!($name(
                    path => *const c_char, flags => c_int, mode => mode_t
                ) -> c_int), flags)
            }

            fn $at(folder: c_int, path: *const c_char, flags: c_int, mode: mode_t) -> c_int {
                open_at(|| crate::real::real!($at(
                    folder => c_int, path => *const c_char, flags => c_int, mode => mode_t
                ) -> c_int), flags)
            }
        )*}
    };
}
opens! { open openat open64 openat64 }

macro_rules! writes_at {
    ($($name:ident $vectored:ident $truncate:ident)*) => {
        calls! {$(
            fn $name(fd: c_int, buffer: *const c_void, length: size_t, at: off64_t) -> ssize_t {
                written(fd, || crate::real::real!($name(
                    fd => c_int, buffer => *const c_void, length => size_t, at => off64_t
                ) -> ssize_t), |count| {
                    // SAFETY: see `calls`.
                    let bytes = unsafe { bytes_at(buffer, count) };
                    Some(Write::At(at as u64, bytes.to_vec()))
                })
            }

            fn $vectored(fd: c_int, buffers: *const iovec, count: c_int, at: off64_t) -> ssize_t {
                written(fd, || crate::real::real!($vectored(
                    fd => c_int, buffers => *const iovec, count => c_int, at => off64_t
                ) -> ssize_t), |written| {
                    // SAFETY: see `calls`.
                    let mut bytes = unsafe { gather(buffers, count as usize) };
                    bytes.truncate(written);
                    Some(Write::At(at as u64, bytes))
                })
            }

            fn $truncate(fd: c_int, length: off64_t) -> c_int {
                let done = written(fd, || crate::real::real!($truncate(
                    fd => c_int, length => off64_t
                ) -> c_int) as ssize_t, |_| Some(Write::Length(length as u64)))?;
                Some(done.map(|_| 0))
            }
        )*}
    };
}
writes_at! { pwrite pwritev ftruncate pwrite64 pwritev64 ftruncate64 }

calls! {
    fn read(fd: c_int, buffer: *mut c_void, length: size_t) -> ssize_t {
        let is_random = Held::now().random.contains(&fd);
        if is_random {
            // SAFETY: see `calls`.
            random(unsafe { room_at(buffer.cast(), length) });
            return Some(Ok(length as ssize_t));
        }
        let read = done(fd, 0, false, |kernel, socket| read_socket(kernel, socket, length, false))?;
        Some(read.map(|(_, bytes)| {
            let count = bytes.len().min(length);
            // SAFETY: see `calls`.
            unsafe { std::ptr::copy_nonoverlapping(bytes.as_ptr(), buffer.cast(), count) };
            count as ssize_t
        }))
    }

    fn readv(fd: c_int, buffers: *const iovec, count: c_int) -> ssize_t {
        // SAFETY: see `calls`.
        let room = unsafe { room(buffers, count as usize) };
        let read = done(fd, 0, false, |kernel, socket| read_socket(kernel, socket, room, false))?;
        Some(read.map(|(_, bytes)| {
            // SAFETY: see `calls`.
            unsafe { scatter(&bytes, buffers, count as usize) };
            bytes.len() as ssize_t
        }))
    }

    fn write(fd: c_int, buffer: *const c_void, length: size_t) -> ssize_t {
        // SAFETY: see `calls`.
        let bytes = unsafe { bytes_at(buffer, length) };
        let sent = done(fd, 1, false, |kernel, socket| write_socket(kernel, socket, bytes, None));
        if let Some(sent) = sent {
            return Some(sent.map(|count| count as ssize_t));
        }
        written(fd, || crate::real::real!(write(
            fd => c_int, buffer => *const c_void, length => size_t
        ) -> ssize_t), |count| Some(Write::At(begun(fd, count), bytes[..count].to_vec())))
    }

    fn writev(fd: c_int, buffers: *const iovec, count: c_int) -> ssize_t {
        // SAFETY: see `calls`.
        let bytes = unsafe { gather(buffers, count as usize) };
        let sent = done(fd, 1, false, |kernel, socket| write_socket(kernel, socket, &bytes, None));
        if let Some(sent) = sent {
            return Some(sent.map(|count| count as ssize_t));
        }
        written(fd, || crate::real::real!(writev(
            fd => c_int, buffers => *const iovec, count => c_int
        ) -> ssize_t), |count| Some(Write::At(begun(fd, count), bytes[..count].to_vec())))
    }

    fn close(fd: c_int) -> c_int {
        let mut kernel = Held::now();
        kernel.close(fd);
        kernel.files.remove(&fd);
        kernel.random.remove(&fd);
        None
    }

    fn dup(fd: c_int) -> c_int {
        doubled(fd, || crate::real::real!(dup(fd => c_int) -> c_int))
    }

    // Its argument is a word, or not there.
    fn fcntl(fd: c_int, what: c_int, argument: c_ulong) -> c_int {
        match what {
            libc::F_DUPFD | libc::F_DUPFD_CLOEXEC => doubled(fd, || crate::real::real!(fcntl(
                fd => c_int, what => c_int, argument => c_ulong
            ) -> c_int)),
            libc::F_GETFL => done(fd, 0, true, |kernel, socket| {
                let blocking = kernel.socket(socket).blocking;
                Ok(libc::O_RDWR | if blocking { 0 } else { libc::O_NONBLOCK })
            }),
            libc::F_SETFL => done(fd, 0, true, |kernel, socket| {
                kernel.socket(socket).blocking = argument as c_int & libc::O_NONBLOCK == 0;
                Ok(0)
            }),
            _ => None,
        }
    }

    // The same.
    fn ioctl(fd: c_int, what: c_ulong, argument: *mut c_int) -> c_int {
        done(fd, 0, true, |kernel, socket| {
            if what != libc::FIONBIO as c_ulong {
                return Err(libc::ENOTTY);
            }
            // SAFETY: see `calls`: this one is given a number.
            kernel.socket(socket).blocking = unsafe { *argument } == 0;
            Ok(0)
        })
    }

    fn fsync(fd: c_int) -> c_int {
        synced(fd)
    }

    fn fdatasync(fd: c_int) -> c_int {
        synced(fd)
    }

    fn rename(from: *const c_char, to: *const c_char) -> c_int {
        // SAFETY: see `calls`.
        let paths = unsafe { [path(libc::AT_FDCWD, from), path(libc::AT_FDCWD, to)] };
        let result = crate::real::real!(rename(
            from => *const c_char, to => *const c_char
        ) -> c_int);
        renamed(result, &paths, |disk, names| {
            if let Ok([from, to]) = <[PathBuf; 2]>::try_from(names) {
                disk.moved(from, to);
            }
        }, "renames")
    }

    fn unlink(name: *const c_char) -> c_int {
        // SAFETY: see `calls`.
        let paths = unsafe { [path(libc::AT_FDCWD, name)] };
        let result = crate::real::real!(unlink(name => *const c_char) -> c_int);
        removed(result, &paths)
    }

    fn unlinkat(folder: c_int, name: *const c_char, flags: c_int) -> c_int {
        // SAFETY: see `calls`.
        let paths = unsafe { [path(folder, name)] };
        let result = crate::real::real!(unlinkat(
            folder => c_int, name => *const c_char, flags => c_int
        ) -> c_int);
        removed(result, &paths)
    }

    fn rmdir(name: *const c_char) -> c_int {
        // SAFETY: see `calls`.
        let paths = unsafe { [path(libc::AT_FDCWD, name)] };
        let result = crate::real::real!(rmdir(name => *const c_char) -> c_int);
        removed(result, &paths)
    }

    fn mkdir(name: *const c_char, mode: mode_t) -> c_int {
        // SAFETY: see `calls`.
        let paths = unsafe { [path(libc::AT_FDCWD, name)] };
        let result = crate::real::real!(mkdir(name => *const c_char, mode => mode_t) -> c_int);
        let made = |disk: &mut crate::disk::Disk, names: Vec<PathBuf>| {
            names.into_iter().for_each(|name| disk.folder_made(name));
        };
        renamed(result, &paths, made, "makes")
    }

    // These change files in ways that are not followed: the next sync reads the file.
    fn copy_file_range(
        from: c_int, start: *mut off64_t, to: c_int, at: *mut off64_t, length: size_t, flags: c_uint
    ) -> ssize_t {
        written(to, || crate::real::real!(copy_file_range(
            from => c_int, start => *mut off64_t, to => c_int, at => *mut off64_t,
            length => size_t, flags => c_uint
        ) -> ssize_t), |_| None)
    }

    fn sendfile64(to: c_int, from: c_int, at: *mut off64_t, length: size_t) -> ssize_t {
        written(to, || crate::real::real!(sendfile64(
            to => c_int, from => c_int, at => *mut off64_t, length => size_t
        ) -> ssize_t), |_| None)
    }

    fn mmap64(
        at: *mut c_void, length: size_t, access: c_int, flags: c_int, fd: c_int, from: off64_t
    ) -> isize {
        if flags & libc::MAP_SHARED > 0 && access & libc::PROT_WRITE > 0 {
            let mut kernel = Held::now();
            if let Some(&Opened { disk, entry: Entry::File(file), .. }) = kernel.files.get(&fd) {
                on_disk(&mut kernel, disk, |disk| disk.unseen(file));
            }
        }
        let _same = (at, length, from);
        None
    }
}
