//! Swaps a large range of statics by moving its pages, which costs the same whatever its length.
//!
//! Each process has a private map of the range's first values, so it pays only for the pages that
//! it uses, as a real one does.

use super::objects::{bytes_at, copy_changes, first_values, map_zeros};
use crate::os::raw;
use std::fs::File;
use std::io::{self, Write as _};
use std::ops::Range;
use std::os::fd::{AsRawFd as _, FromRawFd as _};

/// Whole pages of statics, which are either all initialized or all zeroed.
pub(super) struct Pages {
    addresses: Range<usize>,
    /// A file in memory with the first values, unless those are zeros.
    first: Option<File>,
}

impl Pages {
    /// Takes over a range, whose contents stay as they are.
    ///
    /// # Safety
    /// The range must be whole pages of statics, and nothing else may be using them.
    pub(super) unsafe fn new(addresses: Range<usize>) -> Result<Self, String> {
        let values = first_values(addresses.clone());
        let first = (!values.is_empty()).then(|| file_with(values)).transpose();
        let first = first.map_err(|error| format!("no file for a copy of the statics: {error}"))?;
        let pages = Self { addresses, first };

        // The loader may have left the range in several maps, and one move can take only one.
        let Range { start, end } = pages.addresses;
        let map = pages.map_first();
        // SAFETY: the caller vouches for the range, and the new map has its length.
        unsafe {
            copy_changes(bytes_at(start..end), map, values);
            move_pages(map, start, end - start);
        }
        Ok(pages)
    }

    pub(super) fn has(&self, address: usize) -> bool {
        self.addresses.contains(&address)
    }

    /// Returns the address of a new private map with the first values.
    pub(super) fn map_first(&self) -> usize {
        let len = self.addresses.len();
        let Some(file) = &self.first else { return map_zeros(len) };

        let access = (libc::PROT_READ | libc::PROT_WRITE) as usize;
        let flags = (libc::MAP_PRIVATE | libc::MAP_NORESERVE) as usize;
        let arguments = [0, len, access, flags, file.as_raw_fd() as usize, 0];
        // SAFETY: a map at an address of Linux's choice replaces nothing.
        let map = unsafe { raw::syscall(libc::SYS_mmap, arguments) };
        usize::try_from(map).expect("the host has memory for a copy of the statics")
    }

    /// Moves `map` to the statics' addresses, and returns the map that has the previous pages.
    ///
    /// # Safety
    /// `map` must be a result of this function or of [`map_first`](Self::map_first) that has not
    /// been passed here yet, and nothing may be using the statics.
    pub(super) unsafe fn replace(&self, map: usize) -> usize {
        let len = self.addresses.len();
        let previous = map_zeros(len);
        // SAFETY: all three are whole maps of this length, and the caller vouches for their use.
        unsafe {
            move_pages(self.addresses.start, previous, len);
            move_pages(map, self.addresses.start, len);
        }
        previous
    }
}

fn file_with(bytes: &[u8]) -> io::Result<File> {
    // SAFETY: the name is a string.
    let descriptor = unsafe { libc::memfd_create(c"statics".as_ptr(), libc::MFD_CLOEXEC) };
    if descriptor < 0 {
        return Err(io::Error::last_os_error());
    }

    // SAFETY: the descriptor is new, so nothing else owns it.
    let mut file = unsafe { File::from_raw_fd(descriptor) };
    file.write_all(bytes)?;
    Ok(file)
}

/// Moves a map to another address, and replaces what was there.
///
/// # Safety
/// `from` must be in one map of at least this length, and nothing may use either range.
unsafe fn move_pages(from: usize, to: usize, len: usize) {
    let flags = (libc::MREMAP_MAYMOVE | libc::MREMAP_FIXED) as usize;
    // SAFETY: the caller vouches for both ranges.
    let moved = unsafe { raw::syscall(libc::SYS_mremap, [from, len, len, flags, to, 0]) };
    assert!(moved as usize == to, "the host cannot move the pages of statics: error {}", -moved);
}
