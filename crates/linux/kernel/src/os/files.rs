//! The host's files, which a simulation may read, and real memory for the files that it maps.
//!
//! The simulated kernel calls these functions while it handles a system call, so their own calls
//! are not intercepted, and reach the real kernel.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::fd::{AsFd, AsRawFd as _, BorrowedFd, FromRawFd as _, OwnedFd, RawFd};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

static ROOT: OnceLock<PathBuf> = OnceLock::new();
static HOST_PATHS: OnceLock<Vec<PathBuf>> = OnceLock::new();

/// Makes the programs of all later simulations see the project at its real path, because an
/// existing test may have that compiled in. `needed` stay visible even in a temporary directory.
pub fn use_host_paths(needed: Vec<PathBuf>) {
    HOST_PATHS.get_or_init(|| needed);
}

/// Returns whether [`use_host_paths`] has been called.
pub(crate) fn uses_host_paths() -> bool {
    HOST_PATHS.get().is_some()
}

/// Makes an ancestor of the current directory the top of the project, for all later simulations of
/// this process. Programs see that directory at a fixed path. Call this before [`hide_outputs`].
///
/// [`hide_outputs`]: crate::hide_outputs
pub fn set_project_root(directory: PathBuf) {
    ROOT.get_or_init(|| directory);
}

/// Returns the directory of [`set_project_root`].
pub fn project_root() -> Option<&'static Path> {
    ROOT.get().map(PathBuf::as_path)
}

/// The real process's working directory, executable and temporary directories.
pub(crate) struct Environment {
    pub(crate) working_directory: PathBuf,
    pub(crate) program: PathBuf,
    temporary: Vec<PathBuf>,
}

impl Environment {
    pub(crate) fn current() -> Self {
        let temporary = ["/tmp".into(), std::env::temp_dir()];
        Self {
            working_directory: std::env::current_dir().unwrap_or_else(|_| "/".into()),
            program: std::env::current_exe().unwrap_or_default(),
            temporary: temporary.iter().filter_map(|path| path.canonicalize().ok()).collect(),
        }
    }

    /// Returns the host entries that stay visible in a temporary directory: those on the path to
    /// the working directory, to the executable or to another temporary directory. Returns `None`
    /// if `directory` is not a temporary directory, or is the working directory.
    pub(crate) fn kept_in_temporary(&self, directory: &Path) -> Option<Vec<PathBuf>> {
        if directory == self.working_directory || !self.temporary.iter().any(|t| t == directory) {
            return None;
        }
        let needed = [&self.working_directory, &self.program].into_iter().chain(&self.temporary);
        let needed = needed.chain(HOST_PATHS.get().into_iter().flatten());
        let names = needed.filter_map(|path| path.strip_prefix(directory).ok()?.iter().next());
        Some(names.collect::<BTreeSet<_>>().into_iter().map(|name| directory.join(name)).collect())
    }
}

/// Something on the host that a simulation can see. Devices, pipes and sockets are hidden.
#[derive(Hash)]
pub(crate) enum Entry {
    File { len: u64 },
    Directory,
    Symlink(PathBuf),
}

/// Returns what is at a path, with its permission bits.
pub(crate) fn inspect(path: &Path) -> io::Result<Option<(Entry, u32)>> {
    if super::hidden::is_hidden(path) {
        return Ok(None);
    }
    let metadata = match fs::symlink_metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        metadata => metadata?,
    };
    let entry = match metadata.mode() & libc::S_IFMT {
        libc::S_IFREG => Entry::File { len: metadata.len() },
        libc::S_IFDIR => Entry::Directory,
        libc::S_IFLNK => Entry::Symlink(fs::read_link(path)?),
        _ => return Ok(None),
    };
    Ok(Some((entry, metadata.mode() & 0o7777)))
}

/// Returns when a file was last changed, in seconds since the epoch.
pub(crate) fn modified(path: &Path) -> Option<i64> {
    fs::metadata(path).ok().map(|metadata| metadata.mtime())
}

/// Returns the names in a directory.
pub(crate) fn list(directory: &Path) -> io::Result<BTreeSet<OsString>> {
    fs::read_dir(directory)?.map(|entry| Ok(entry?.file_name())).collect()
}

/// Creates a named pipe.
pub(crate) fn create_fifo(path: &Path, mode: u32) -> io::Result<()> {
    let path = std::ffi::CString::new(path.as_os_str().as_encoded_bytes())?;
    // SAFETY: the call only reads `path`, which is alive and ends with a NUL.
    let result = unsafe { libc::mkfifo(path.as_ptr(), mode) };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Reads `count` bytes of a file.
pub(crate) fn read(path: &Path, offset: u64, count: u64) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; count as usize];
    File::open(path)?.read_exact_at(&mut bytes, offset)?;
    Ok(bytes)
}

/// Reads the auxiliary vector of the real process.
pub(crate) fn auxiliary_vector() -> io::Result<Vec<u8>> {
    fs::read("/proc/self/auxv")
}

/// Like [`write_stream`], but escapes what GitHub's runner would take for a command, as reports do:
/// `##[` anywhere, and `::` at the start of a line. Does not allocate, since that can change a run.
pub(crate) fn write_log(fd: i32, bytes: &[u8]) {
    let mut written = 0;
    let mut is_line_start = true;
    for (at, byte) in bytes.iter().enumerate() {
        let escape = match byte {
            b'[' if bytes[..at].ends_with(b"##") => Some(br"\u005b"),
            b':' if is_line_start && bytes[at..].starts_with(b"::") => Some(br"\u003a"),
            _ => None,
        };
        if let Some(escape) = escape {
            write_stream(fd, &bytes[written..at]);
            write_stream(fd, escape);
            written = at + 1;
        }

        is_line_start =
            matches!(byte, b'\n' | b'\r') || (is_line_start && !byte.is_ascii_graphic());
    }
    write_stream(fd, &bytes[written..]);
}

/// Writes to a standard stream of the real process, bypassing the locks of `std`, which the caller
/// may hold. Returns whether it could, which must not affect a case.
pub(crate) fn write_stream(fd: i32, mut bytes: &[u8]) -> bool {
    while !bytes.is_empty() {
        // SAFETY: `write` only reads the `bytes.len()` bytes of a live slice.
        let count = unsafe { libc::write(fd, bytes.as_ptr().cast(), bytes.len()) };
        let Ok(count @ 1..) = usize::try_from(count) else { return false };
        bytes = &bytes[count..];
    }
    true
}

/// Waits for up to `len` bytes from the standard input of the real process. An error ends it.
pub(crate) fn read_input(len: usize) -> Vec<u8> {
    let mut bytes = vec![0; len.min(1 << 16)];
    let count = io::Read::read(&mut io::stdin(), &mut bytes).unwrap_or(0);
    bytes.truncate(count);
    bytes
}

/// A real file in memory.
///
/// # Panics
/// Its operations panic if the host is out of memory.
pub(crate) struct MemoryFile(File);

impl MemoryFile {
    /// The name of such a file in `/proc`.
    pub(crate) const PATH: &str = "/memfd:tribunal (deleted)";

    pub(crate) fn new() -> io::Result<Self> {
        // SAFETY: the name has a terminating zero, and the call takes no other pointer.
        let fd = unsafe { libc::memfd_create(c"tribunal".as_ptr(), libc::MFD_CLOEXEC) };
        if fd < 0 {
            return Err(io::Error::last_os_error());
        }
        // SAFETY: the descriptor has just been opened, and nothing else owns it.
        Ok(Self(unsafe { File::from_raw_fd(fd) }))
    }

    /// Returns this process's descriptors of such files, by inode, and the memory that they use.
    pub(crate) fn list() -> io::Result<(BTreeMap<u64, Vec<RawFd>>, u64)> {
        let (mut files, mut size) = (BTreeMap::<_, Vec<_>>::new(), 0);
        for entry in fs::read_dir("/proc/self/fd")? {
            let (path, name) = entry.map(|entry| (entry.path(), entry.file_name()))?;
            if fs::read_link(&path).is_ok_and(|target| target == Path::new(Self::PATH)) {
                let (metadata, fd) = (fs::metadata(path)?, name.to_string_lossy().parse());
                files.entry(metadata.ino()).or_default().push(fd.map_err(io::Error::other)?);
                size += 512 * metadata.blocks();
            }
        }
        Ok((files, size))
    }

    /// Copies the file with this descriptor, and keeps its holes.
    pub(crate) fn copy_of(fd: RawFd) -> io::Result<Self> {
        const CHUNK: u64 = 1 << 18;
        let (original, copy) = (Self(File::open(format!("/proc/self/fd/{fd}"))?), Self::new()?);
        copy.0.set_len(original.0.metadata()?.len())?;
        let mut end = 0;
        while let Some(start) = original.next_data(end) {
            end = original.seek(start, libc::SEEK_HOLE).ok_or_else(io::Error::last_os_error)?;
            for offset in (start..end).step_by(CHUNK as usize) {
                copy.0.write_all_at(&original.read(offset, CHUNK.min(end - offset)), offset)?;
            }
        }
        Ok(copy)
    }

    /// Makes another memory file's descriptor refer to this one.
    pub(crate) fn replace(&self, fd: RawFd) -> io::Result<()> {
        // SAFETY: the call takes no pointers. The descriptor stays open for its owner throughout.
        let result = unsafe { libc::dup3(self.0.as_raw_fd(), fd, libc::O_CLOEXEC) };
        if result < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
    }

    pub(crate) fn inode(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.ino())
    }

    /// Returns another descriptor for the file.
    pub(crate) fn share(&self) -> io::Result<OwnedFd> {
        self.0.try_clone().map(OwnedFd::from)
    }

    /// Reads `count` bytes, which must be within the file.
    pub(crate) fn read(&self, offset: u64, count: u64) -> Vec<u8> {
        let mut bytes = vec![0; count as usize];
        self.0.read_exact_at(&mut bytes, offset).expect("a memory file can be read");
        bytes
    }

    pub(crate) fn write(&self, offset: u64, bytes: &[u8]) {
        self.0.write_all_at(bytes, offset).expect("a memory file can be written");
    }

    pub(crate) fn set_len(&self, len: u64) {
        self.0.set_len(len).expect("a memory file can be resized");
    }

    pub(crate) fn punch_hole(&self, range: Range<u64>) {
        let mode = libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_KEEP_SIZE;
        let (start, len) = (range.start as i64, (range.end - range.start) as i64);
        // SAFETY: the call takes no pointers, and the descriptor is ours.
        let result = unsafe { libc::fallocate(self.0.as_raw_fd(), mode, start, len) };
        assert_eq!(result, 0, "a memory file can have holes");
    }

    /// Returns the first offset from `offset` that is in a page that has been touched.
    pub(crate) fn next_data(&self, offset: u64) -> Option<u64> {
        self.seek(offset, libc::SEEK_DATA)
    }

    fn seek(&self, offset: u64, whence: i32) -> Option<u64> {
        // SAFETY: the call takes no pointers, and the descriptor is ours.
        u64::try_from(unsafe { libc::lseek(self.0.as_raw_fd(), offset as i64, whence) }).ok()
    }
}

impl AsFd for MemoryFile {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}
