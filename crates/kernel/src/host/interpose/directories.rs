//! Directory streams and `realpath`. glibc's versions make their system calls internally, where
//! only Syscall User Dispatch can catch them, so hosts without it need these replacements.

use super::library::replace;
use crate::host::raw::{self, real};
use crate::host::threads::InKernel;
use libc::{c_char, c_int, dirent64};
use std::ffi::CString;
use std::ptr::null_mut;

/// The `DIR` of a simulated thread.
#[repr(C)]
pub(super) struct Stream {
    /// Entries as `getdents64` returns them. This field comes first so that they are aligned.
    buffer: [u8; 4096],
    /// The range of `buffer` that has not been returned yet.
    start: usize,
    end: usize,
    fd: c_int,
}

fn stream_of(fd: c_int) -> *mut Stream {
    if fd < 0 {
        return null_mut();
    }
    Box::into_raw(Box::new(Stream { buffer: [0; 4096], start: 0, end: 0, fd }))
}

impl Stream {
    fn next(&mut self) -> *mut dirent64 {
        if self.start == self.end {
            // Leave room for a whole `dirent64` after the last entry, since callers may copy one.
            let len = self.buffer.len() - size_of::<dirent64>();
            // SAFETY: the call writes at most `len` bytes to the buffer.
            let read =
                unsafe { libc::syscall(libc::SYS_getdents64, self.fd, &raw mut self.buffer, len) };
            let Ok(read @ 1..) = usize::try_from(read) else { return null_mut() };
            (self.start, self.end) = (0, read);
        }
        let entry = &mut self.buffer[self.start..];
        let at = std::mem::offset_of!(dirent64, d_reclen);
        self.start += usize::from(u16::from_ne_bytes([entry[at], entry[at + 1]]));
        entry.as_mut_ptr().cast()
    }
}

// A simulated thread uses only streams that it has opened here, so `stream` is a live `Stream`.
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
        stream_of(if is_directory { fd } else { -1 })
    }

    fn readdir(inside, stream: *mut Stream) -> *mut dirent64 {
        drop(inside);
        // SAFETY: `stream` is live, and the caller does not share it.
        unsafe { (*stream).next() }
    }

    fn readdir64(inside, stream: *mut Stream) -> *mut dirent64 {
        drop(inside);
        // SAFETY: as in `readdir`.
        unsafe { (*stream).next() }
    }

    fn rewinddir(inside, stream: *mut Stream) -> () {
        drop(inside);
        // SAFETY: as in `readdir`. `lseek` touches no memory.
        unsafe {
            (*stream).start = (*stream).end;
            libc::lseek((*stream).fd, 0, libc::SEEK_SET);
        }
    }

    fn dirfd(_, stream: *mut Stream) -> c_int {
        // SAFETY: as in `readdir`.
        unsafe { (*stream).fd }
    }

    fn closedir(inside, stream: *mut Stream) -> c_int {
        drop(inside);
        // SAFETY: `stream_of` made it from a box, and the caller gives up both it and its
        // descriptor.
        unsafe { libc::close(Box::from_raw(stream).fd) }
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
