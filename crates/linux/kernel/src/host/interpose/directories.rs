//! Directory streams and `realpath`. glibc's versions make their system calls internally, where
//! only Syscall User Dispatch can catch them, so hosts without it need these replacements.
//!
//! Every function that takes a `DIR*` is replaced. Functions such as `scandir`, `glob` and `nftw`
//! open, read and close glibc's own streams, so they never see ours.

use super::library::replace;
use crate::host::threads::{InKernel, with_kernel};
use crate::memory::Plain as _;
use crate::os::raw::{self, real};
use libc::{c_char, c_int, dirent64};
use std::ffi::CString;
use std::mem::offset_of;
use std::ptr::null_mut;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The first field of a [`Stream`]. glibc's `DIR` has its descriptor there, which is not negative.
const MARKER: c_int = -1;

/// A `DIR` that a simulated thread has opened.
#[repr(C)]
pub(super) struct Stream {
    marker: c_int,
    fd: c_int,
    cursor: Mutex<Cursor>,
}

#[repr(C)]
struct Cursor {
    /// Entries as `getdents64` returns them. This field comes first so that they are aligned.
    buffer: [u8; 4096],
    /// The range of `buffer` that has not been returned yet.
    start: usize,
    end: usize,
    /// The directory offset of the next entry.
    position: i64,
}

fn stream_of(fd: c_int) -> *mut Stream {
    if fd < 0 {
        return null_mut();
    }
    let cursor = Mutex::new(Cursor { buffer: [0; 4096], start: 0, end: 0, position: 0 });
    Box::into_raw(Box::new(Stream { marker: MARKER, fd, cursor }))
}

impl Stream {
    fn cursor(&self) -> MutexGuard<'_, Cursor> {
        self.cursor.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn read(&self) -> *mut dirent64 {
        match self.cursor().next(self.fd) {
            Ok(entry) => entry.map_or(null_mut(), |entry| entry.as_mut_ptr().cast()),
            Err(errno) => {
                raw::set_errno(errno);
                null_mut()
            }
        }
    }

    /// Copies the next entry, as `readdir_r` does.
    ///
    /// # Safety
    /// `entry` must have room for an entry with the longest name, and `result` must be writable.
    unsafe fn read_into(&self, entry: *mut dirent64, result: *mut *mut dirent64) -> c_int {
        const MAX_LEN: usize = offset_of!(dirent64, d_name) + 256;
        let mut cursor = self.cursor();
        let next = cursor.next(self.fd);
        // SAFETY: the caller vouches for both pointers. Only padding lies beyond `MAX_LEN`.
        unsafe {
            result.write(null_mut());
            if let Ok(Some(bytes)) = &next {
                entry.cast::<u8>().copy_from(bytes.as_ptr(), bytes.len().min(MAX_LEN));
                result.write(entry);
            }
        }
        next.err().unwrap_or(0)
    }

    fn seek(&self, position: i64) {
        let mut cursor = self.cursor();
        (cursor.start, cursor.position) = (cursor.end, position);
        // SAFETY: `lseek` touches no memory.
        unsafe { libc::lseek(self.fd, position, libc::SEEK_SET) };
    }
}

impl Cursor {
    /// Returns the next entry or an error number. `errno` is left as it was.
    fn next(&mut self, fd: c_int) -> Result<Option<&mut [u8]>, c_int> {
        if self.start == self.end {
            // Leave room for a whole `dirent64` after the last entry, since callers may copy one.
            let (len, before) = (self.buffer.len() - size_of::<dirent64>(), raw::errno());
            // SAFETY: the call writes at most `len` bytes to the buffer.
            let read =
                unsafe { libc::syscall(libc::SYS_getdents64, fd, &raw mut self.buffer, len) };
            let errno = raw::errno();
            raw::set_errno(before);
            match read {
                1.. => (self.start, self.end) = (0, read as usize),
                // A directory that has been removed is empty.
                -1 if errno != libc::ENOENT => return Err(errno),
                _ => return Ok(None),
            }
        }
        let entry = &mut self.buffer[self.start..];
        let len = usize::from(u16::decode(&entry[offset_of!(dirent64, d_reclen)..][..u16::SIZE]));
        self.position = i64::decode(&entry[offset_of!(dirent64, d_off)..][..i64::SIZE]);
        self.start += len;
        Ok(Some(&mut entry[..len]))
    }
}

/// Defines the functions that take a `DIR*`. A stream can pass between simulated threads and
/// others, so its marker decides whether the body or the original runs.
macro_rules! on_streams {
    ($(
        fn $name:ident($stream:ident $(, $parameter:ident: $type:ty)*) -> $ret:ty = $body:expr;
    )*) => {$(
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name($stream: *mut Stream $(, $parameter: $type)*) -> $ret {
            // SAFETY: the caller keeps the original's contract, so the stream is null or open. Both
            // kinds start with an `int` that never changes, and only a `Stream` has the marker.
            unsafe {
                if !$stream.is_null() && $stream.cast::<c_int>().read() == MARKER {
                    $body
                } else {
                    real!($name($stream => *mut Stream $(, $parameter => $type)*) -> $ret)
                }
            }
        }
    )*};
}

on_streams! {
    fn readdir(stream) -> *mut dirent64 = (*stream).read();
    fn readdir64(stream) -> *mut dirent64 = (*stream).read();
    fn readdir_r(stream, entry: *mut dirent64, result: *mut *mut dirent64) -> c_int =
        (*stream).read_into(entry, result);
    fn readdir64_r(stream, entry: *mut dirent64, result: *mut *mut dirent64) -> c_int =
        (*stream).read_into(entry, result);
    fn telldir(stream) -> i64 = (*stream).cursor().position;
    fn seekdir(stream, position: i64) -> () = (*stream).seek(position);
    fn rewinddir(stream) -> () = (*stream).seek(0);
    fn dirfd(stream) -> c_int = (*stream).fd;
    fn closedir(stream) -> c_int = libc::close(Box::from_raw(stream).fd);
}

replace! {
    fn opendir(inside, path: *const c_char) -> *mut Stream {
        drop(inside);
        // SAFETY: the caller passes a string.
        stream_of(unsafe { libc::open(path, libc::O_DIRECTORY | libc::O_CLOEXEC) })
    }

    fn fdopendir(inside, fd: c_int) -> *mut Stream {
        drop(inside);
        // SAFETY: all zeros is a valid `stat`, and `fstat` writes only to it.
        let (failed, mode) = unsafe {
            let mut status: libc::stat = std::mem::zeroed();
            (libc::fstat(fd, &raw mut status) < 0, status.st_mode)
        };
        let is_directory = mode & libc::S_IFMT == libc::S_IFDIR;
        if !failed && !is_directory {
            raw::set_errno(libc::ENOTDIR);
        }
        if is_directory {
            // The original sets close-on-exec too.
            with_kernel(|kernel| {
                let descriptors = &mut kernel.descriptors;
                if descriptors.resolve(fd).is_ok() && let Ok(cloexec) = descriptors.cloexec(fd) {
                    *cloexec = true;
                }
            });
        }
        stream_of(if is_directory { fd } else { -1 })
    }

    fn realpath(inside, path: *const c_char, resolved: *mut c_char) -> *mut c_char {
        drop(inside);
        let mut target = [0; libc::PATH_MAX as usize];
        // SAFETY: `path` is a string, and `resolved` is null or has `PATH_MAX` bytes. `readlink`
        // leaves the last byte of `target` zero.
        unsafe {
            let fd = libc::open(path, libc::O_PATH | libc::O_CLOEXEC);
            if fd < 0 {
                return null_mut();
            }
            let link = CString::new(format!("/proc/self/fd/{fd}")).unwrap_or_default();
            let len = libc::readlink(link.as_ptr(), target.as_mut_ptr(), target.len() - 1);
            libc::close(fd);
            match (len < 0, resolved.is_null()) {
                (true, _) => null_mut(),
                (false, true) => libc::strdup(target.as_ptr()),
                (false, false) => libc::strcpy(resolved, target.as_ptr()),
            }
        }
    }
}
