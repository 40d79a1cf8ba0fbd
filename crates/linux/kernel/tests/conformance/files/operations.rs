//! File operations as data, and an interpreter that describes their results.

use super::{c, c_path, errno};
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsRawFd as _, FromRawFd as _};
use std::os::unix::fs::{MetadataExt as _, symlink};
use std::path::{Path, PathBuf};
use std::ptr::null_mut;

/// The number of descriptors that a runner holds. Operations refer to them by index.
pub const SLOTS: usize = 4;

/// The length of each map, in bytes.
pub const MAP_LEN: usize = 4 * 4096;

/// A path, relative to one of the descriptors or else to the root.
#[derive(Clone, Debug)]
pub struct At(pub Option<usize>, pub String);

/// A test pattern of `len` bytes, the first of which has the value `first`.
#[derive(Clone, Copy, Debug)]
pub struct Bytes {
    pub first: u8,
    pub len: usize,
}

impl Bytes {
    fn to_vec(self) -> Vec<u8> {
        let pattern: Vec<u8> = (0..self.len.min(251)).map(|i| self.first ^ i as u8).collect();
        pattern.repeat(self.len.div_ceil(251))[..self.len].to_vec()
    }
}

#[derive(Clone, Debug)]
pub enum Operation {
    Open { slot: usize, at: At, flags: i32 },
    Close(usize),
    Duplicate { from: usize, to: usize },
    SetFlags(usize, i32),
    Read { slot: usize, len: usize, offset: Option<i64>, vectored: bool },
    Write { slot: usize, bytes: Bytes, offset: Option<i64>, vectored: bool },
    Seek { slot: usize, offset: i64, whence: i32 },
    Resize(usize, i64),
    Allocate { slot: usize, mode: i32, offset: i64, len: i64 },
    CopyRange { from: usize, to: usize, offsets: [Option<i64>; 2], len: usize },
    Sync(usize),
    Status(usize),
    Flock(usize, i32),
    Lock { slot: usize, command: i32, kind: i32, whence: i32, start: i64, len: i64 },
    Map { slot: usize, protection: i32 },
    Load { offset: usize, len: usize },
    Store { offset: usize, bytes: Bytes },
    MakeDirectory(At),
    MakeFile(At),
    Symlink { target: String, at: At },
    Link { from: At, to: At, flags: i32 },
    LinkDescriptor(usize, At),
    Unlink(At, i32),
    Rename { from: At, to: At, flags: u32 },
    ReadLink(At),
    StatusAt(At, i32),
    Access(At, i32),
    Chmod(At, u32),
    Truncate(String, i64),
    ReadFile(String),
    WriteFile(String, Bytes),
    CopyFile(String, String),
    List(String),
    Canonicalize(String),
    MakeDirectories(String),
    RemoveTree(String),
}

/// A shared map of the start of a file.
struct Map {
    base: *mut u8,
    file: File,
    writable: bool,
}

impl Map {
    /// Returns how many of `len` bytes from `offset` are within both the map and the file.
    fn available(&self, offset: usize, len: usize) -> usize {
        let end = MAP_LEN.min(self.file.metadata().unwrap().len() as usize);
        len.min(end.saturating_sub(offset))
    }
}

impl Drop for Map {
    fn drop(&mut self) {
        c!(munmap(self.base.cast(), MAP_LEN)).unwrap();
    }
}

pub struct Runner {
    root: PathBuf,
    directory: File,
    slots: [Option<File>; SLOTS],
    map: Option<Map>,
}

impl Runner {
    /// Creates the directory `root`, in which the operations run.
    pub fn new(root: PathBuf) -> Self {
        fs::create_dir(&root).unwrap();
        let (directory, root) = (File::open(&root).unwrap(), root.canonicalize().unwrap());
        Self { root, directory, slots: Default::default(), map: None }
    }

    /// Creates one of each kind of name that the tests of paths use.
    pub fn populate(&self) {
        fs::create_dir_all(self.root.join("dir/sub")).unwrap();
        fs::create_dir(self.root.join("empty")).unwrap();
        fs::write(self.root.join("file"), "text").unwrap();
        fs::hard_link(self.root.join("file"), self.root.join("dir/twin")).unwrap();
        let links = [("to-file", "file"), ("to-dir", "dir"), ("dangling", "new"), ("loop", "loop")];
        for (name, target) in links {
            symlink(target, self.root.join(name)).unwrap();
        }
    }

    fn fd(&self, slot: usize) -> i32 {
        self.slots[slot].as_ref().map_or(-1, File::as_raw_fd)
    }

    fn base(&self, At(slot, _): &At) -> i32 {
        slot.map_or(self.directory.as_raw_fd(), |slot| self.fd(slot))
    }

    fn install(&mut self, slot: usize, fd: i64) -> Result<String, i32> {
        // SAFETY: the descriptor has just been opened, and nothing else owns it.
        self.slots[slot] = Some(unsafe { File::from_raw_fd(fd as i32) });
        Ok(format!("{:o} {}", c!(fcntl(fd as i32, libc::F_GETFL))?, self.status(slot)?))
    }

    fn status(&self, slot: usize) -> Result<String, i32> {
        status(self.fd(slot), "", libc::AT_EMPTY_PATH)
    }

    /// Runs an operation, and returns a line that describes it and its result.
    pub fn run(&mut self, operation: &Operation) -> String {
        format!("{operation:?} = {:?}", self.on_descriptor(operation))
    }

    fn on_descriptor(&mut self, operation: &Operation) -> Result<String, i32> {
        let number = match *operation {
            Operation::Open { slot, ref at, flags } => {
                let fd = c!(openat(self.base(at), c_path(&at.1).as_ptr(), flags, 0o700))?;
                return self.install(slot, fd);
            }
            Operation::Close(slot) => self.slots[slot].take().is_some().into(),
            Operation::Duplicate { from, to } => return self.install(to, c!(dup(self.fd(from)))?),
            Operation::SetFlags(slot, flags) => c!(fcntl(self.fd(slot), libc::F_SETFL, flags))?,
            Operation::Read { slot, len, offset, vectored } => {
                let (fd, mut bytes) = (self.fd(slot), vec![0; len]);
                let (parts, base) = (halves(&mut bytes), bytes.as_mut_ptr().cast());
                let count = match (offset, vectored) {
                    (None, false) => c!(read(fd, base, len)),
                    (None, true) => c!(readv(fd, parts.as_ptr(), 2)),
                    (Some(offset), false) => c!(pread(fd, base, len, offset)),
                    (Some(offset), true) => c!(preadv(fd, parts.as_ptr(), 2, offset)),
                }?;
                return Ok(digest(&bytes[..count as usize]));
            }
            Operation::Write { slot, bytes, offset, vectored } => {
                let (fd, len, mut bytes) = (self.fd(slot), bytes.len, bytes.to_vec());
                let (parts, base) = (halves(&mut bytes), bytes.as_ptr().cast());
                match (offset, vectored) {
                    (None, false) => c!(write(fd, base, len)),
                    (None, true) => c!(writev(fd, parts.as_ptr(), 2)),
                    (Some(offset), false) => c!(pwrite(fd, base, len, offset)),
                    (Some(offset), true) => c!(pwritev(fd, parts.as_ptr(), 2, offset)),
                }?
            }
            // Offsets in directories differ between file systems.
            Operation::Seek { slot, .. } if self.status(slot)? == "directory" => 0,
            Operation::Seek { slot, offset, whence } => c!(lseek(self.fd(slot), offset, whence))?,
            Operation::Resize(slot, len) => c!(ftruncate(self.fd(slot), len))?,
            Operation::Allocate { slot, mode, offset, len } => {
                c!(fallocate(self.fd(slot), mode, offset, len))?
            }
            Operation::CopyRange { from, to, mut offsets, len } => {
                let [source, target] =
                    offsets.each_mut().map(|offset| offset.as_mut().map_or(null_mut(), |at| at));
                let (from, to) = (self.fd(from), self.fd(to));
                let count = c!(copy_file_range(from, source, to, target, len, 0))?;
                return Ok(format!("{count} {offsets:?}"));
            }
            Operation::Sync(slot) => c!(fdatasync(self.fd(slot)))?,
            Operation::Status(slot) => return self.status(slot),
            Operation::Flock(slot, kind) => c!(flock(self.fd(slot), kind | libc::LOCK_NB))?,
            Operation::Lock { slot, .. } if self.status(slot)? == "directory" => 0,
            Operation::Lock { slot, command, kind, whence, start, len } => {
                let (l_type, l_whence) = (kind as i16, whence as i16);
                let mut lock =
                    libc::flock { l_type, l_whence, l_start: start, l_len: len, l_pid: 0 };
                c!(fcntl(self.fd(slot), command, &raw mut lock))?;
                // Which of several conflicting locks is reported is not specified.
                (lock.l_type == libc::F_UNLCK as i16).into()
            }
            _ => return self.on_map(operation),
        };
        Ok(number.to_string())
    }

    fn on_map(&mut self, operation: &Operation) -> Result<String, i32> {
        match (operation, &self.map) {
            (&Operation::Map { slot, protection }, _) => {
                let (fd, flags) = (self.fd(slot), libc::MAP_SHARED);
                // SAFETY: without `MAP_FIXED`, no existing memory is affected.
                let base = unsafe { libc::mmap(null_mut(), MAP_LEN, protection, flags, fd, 0) };
                super::checked(base as isize)?;
                let file = self.slots[slot].as_ref().unwrap().try_clone().unwrap();
                let writable = protection & libc::PROT_WRITE != 0;
                self.map = Some(Map { base: base.cast(), file, writable });
                Ok(String::new())
            }
            (&Operation::Load { offset, len }, Some(map)) => {
                let len = map.available(offset, len);
                // SAFETY: the bytes are within the map and the file, and nothing changes them now.
                Ok(digest(unsafe {
                    std::slice::from_raw_parts(map.base.wrapping_add(offset), len)
                }))
            }
            (&Operation::Store { offset, bytes }, Some(map)) if map.writable => {
                let (len, bytes) = (map.available(offset, bytes.len), bytes.to_vec());
                // SAFETY: the bytes are within the writable map and the file.
                unsafe { map.base.wrapping_add(offset).copy_from(bytes.as_ptr(), len) };
                Ok(len.to_string())
            }
            (Operation::Load { .. } | Operation::Store { .. }, _) => Ok("no map".to_owned()),
            _ => self.on_path(operation),
        }
    }

    fn on_path(&self, operation: &Operation) -> Result<String, i32> {
        let path = |at: &At| c_path(&at.1);
        let number = match operation {
            Operation::MakeDirectory(at) => c!(mkdirat(self.base(at), path(at).as_ptr(), 0o700)),
            Operation::MakeFile(at) => c!(mknodat(self.base(at), path(at).as_ptr(), 0o600, 0)),
            Operation::Symlink { target, at } => {
                c!(symlinkat(c_path(target).as_ptr(), self.base(at), path(at).as_ptr()))
            }
            Operation::Link { from, to, flags } => {
                let (old, new) = (path(from), path(to));
                c!(linkat(self.base(from), old.as_ptr(), self.base(to), new.as_ptr(), *flags))
            }
            Operation::LinkDescriptor(slot, to) => {
                let (old, new) = (c_path(format!("/proc/self/fd/{}", self.fd(*slot))), path(to));
                c!(linkat(-1, old.as_ptr(), self.base(to), new.as_ptr(), libc::AT_SYMLINK_FOLLOW))
            }
            Operation::Unlink(at, flags) => c!(unlinkat(self.base(at), path(at).as_ptr(), *flags)),
            Operation::Rename { from, to, flags } => {
                let (old, new) = (path(from), path(to));
                let slash = from.1.ends_with('/') || to.1.ends_with('/');
                let (from, to) = (self.base(from), self.base(to));
                match c!(renameat2(from, old.as_ptr(), to, new.as_ptr(), *flags)) {
                    // Versions of Linux differ in whether they check slashes or ancestry first.
                    Err(libc::EINVAL | libc::ENOTEMPTY) if slash => Err(libc::ENOTDIR),
                    result => result,
                }
            }
            Operation::ReadLink(at) => {
                let mut text = [0_u8; 6];
                let len =
                    c!(readlinkat(self.base(at), path(at).as_ptr(), text.as_mut_ptr().cast(), 6))?;
                return Ok(String::from_utf8_lossy(&text[..len as usize]).into());
            }
            Operation::StatusAt(at, flags) => return status(self.base(at), &at.1, *flags),
            Operation::Access(at, mode) => {
                c!(faccessat(self.base(at), path(at).as_ptr(), *mode, 0))
            }
            Operation::Chmod(at, mode) => c!(fchmodat(self.base(at), path(at).as_ptr(), *mode, 0)),
            Operation::Truncate(path, len) => {
                c!(truncate(c_path(self.root.join(path)).as_ptr(), *len))
            }
            _ => return self.with_std(operation).map_err(errno),
        };
        Ok(number?.to_string())
    }

    fn with_std(&self, operation: &Operation) -> io::Result<String> {
        let full = |path| self.root.join(path);
        let done = |()| String::new();
        match operation {
            Operation::ReadFile(path) => fs::read(full(path)).map(|bytes| digest(&bytes)),
            Operation::WriteFile(path, bytes) => fs::write(full(path), bytes.to_vec()).map(done),
            Operation::CopyFile(from, to) => Ok(fs::copy(full(from), full(to))?.to_string()),
            Operation::List(path) => Ok(format!("{:?}", list(&full(path))?)),
            Operation::Canonicalize(path) => {
                Ok(format!("{:?}", full(path).canonicalize()?.strip_prefix(&self.root)))
            }
            Operation::MakeDirectories(path) => fs::create_dir_all(full(path)).map(done),
            Operation::RemoveTree(path) => fs::remove_dir_all(full(path)).map(done),
            _ => unreachable!("{operation:?} is handled earlier"),
        }
    }

    /// Describes everything below the root, and removes it.
    pub fn finish(self, transcript: &mut Vec<String>) {
        describe_tree(&self.root, Path::new(""), transcript);
        fs::remove_dir_all(&self.root).unwrap();
    }
}

fn describe_tree(root: &Path, directory: &Path, transcript: &mut Vec<String>) {
    for (name, _) in list(&root.join(directory)).unwrap() {
        let path = directory.join(name);
        let metadata = fs::symlink_metadata(root.join(&path)).unwrap();
        let links = metadata.nlink();
        if metadata.is_dir() {
            transcript.push(format!("{path:?}/"));
            describe_tree(root, &path, transcript);
        } else if metadata.is_symlink() {
            transcript.push(format!("{path:?} {links} -> {:?}", fs::read_link(root.join(&path))));
        } else {
            let contents = digest(&fs::read(root.join(&path)).unwrap());
            transcript.push(format!("{path:?} {links} {:o} {contents}", metadata.mode() & 0o700));
        }
    }
}

/// Returns the sorted names in a directory, and whether each is a directory.
fn list(directory: &Path) -> io::Result<Vec<(std::ffi::OsString, bool)>> {
    let entry = |entry: fs::DirEntry| Ok((entry.file_name(), entry.file_type()?.is_dir()));
    let mut names = fs::read_dir(directory)?.map(|e| entry(e?)).collect::<io::Result<Vec<_>>>()?;
    names.sort();
    Ok(names)
}

fn status(directory: i32, path: &str, flags: i32) -> Result<String, i32> {
    // SAFETY: `stat` consists of integers.
    let mut status: libc::stat = unsafe { std::mem::zeroed() };
    c!(fstatat(directory, c_path(path).as_ptr(), &raw mut status, flags))?;
    // The umask of the real process is unknown.
    let mode = status.st_mode & !0o077;
    Ok(match mode & libc::S_IFMT {
        libc::S_IFDIR => "directory".to_owned(),
        _ => format!("{mode:o}, {} links, {} bytes", status.st_nlink, status.st_size),
    })
}

fn halves(bytes: &mut [u8]) -> [libc::iovec; 2] {
    let (first, second) = bytes.split_at_mut(bytes.len() / 3);
    [first, second]
        .map(|part| libc::iovec { iov_base: part.as_mut_ptr().cast(), iov_len: part.len() })
}

fn digest(bytes: &[u8]) -> String {
    let mut hasher = std::hash::DefaultHasher::new();
    std::hash::Hasher::write(&mut hasher, bytes);
    format!("{} bytes {:x}", bytes.len(), std::hash::Hasher::finish(&hasher))
}
