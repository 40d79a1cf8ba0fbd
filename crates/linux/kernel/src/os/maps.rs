//! Maps files into this process.

use super::memory::LocalMemory;
use super::raw;
use crate::errno::{SysResult, fail};
use crate::memory::{Addr, AddressSpace, Mapping};
use libc::c_void;
use std::io;
use std::ops::Range;
use std::os::fd::{AsFd, AsRawFd as _};
use std::ptr::without_provenance_mut;

/// Maps a whole file for reading, until the process ends. Nothing may write to it any more: it has
/// no name, or is the code of a running program.
pub(crate) fn map_forever(file: &std::fs::File) -> io::Result<&'static [u8]> {
    let len = file.metadata()?.len() as usize;
    let fd = file.as_raw_fd();
    // SAFETY: without `MAP_FIXED`, the call affects no existing memory.
    let start =
        unsafe { libc::mmap(std::ptr::null_mut(), len, libc::PROT_READ, libc::MAP_PRIVATE, fd, 0) };
    if start == libc::MAP_FAILED {
        return Err(io::Error::last_os_error());
    }
    // SAFETY: the map has `len` readable bytes, and is never removed. They do not change, because
    // `Image::store` has finished with its file, and linkers replace a binary as a whole.
    Ok(unsafe { std::slice::from_raw_parts(start.cast(), len) })
}

impl AddressSpace for LocalMemory {
    fn page_size(&self) -> usize {
        // SAFETY: the call takes no pointers. It only reads the process's auxiliary vector.
        unsafe { libc::getauxval(libc::AT_PAGESZ) as usize }
    }

    fn check_mapped(&self, address: Addr, len: usize) -> SysResult<()> {
        let arguments = [address.0, len, libc::MS_ASYNC as usize, 0, 0, 0];
        // SAFETY: with `MS_ASYNC`, Linux only checks the range.
        match unsafe { raw::syscall(libc::SYS_msync, arguments) } {
            0 => Ok(()),
            errno => fail(-errno as i32),
        }
    }

    fn map(&self, mapping: Mapping<'_>) -> SysResult<Addr> {
        let Mapping { address, len, protection, flags, file } = mapping;
        let (flags, fd, offset) = match file {
            Some((fd, offset)) => (flags, fd.as_raw_fd(), offset as i64),
            None => (flags | libc::MAP_ANONYMOUS, -1, 0),
        };
        let address = without_provenance_mut(address.0);
        // SAFETY: only `MAP_FIXED` affects existing memory. The range and the flags are those of
        // the `mmap` call that `self` was made for, so its caller has given up what is there.
        mapped(unsafe { libc::mmap(address, len, protection, flags, fd, offset) })
    }

    fn remap(
        &self,
        address: Addr,
        old_len: usize,
        len: usize,
        flags: i32,
        target: Addr,
    ) -> SysResult<Addr> {
        let [address, target] = [address.0, target.0].map(without_provenance_mut::<c_void>);
        // SAFETY: this is the `mremap` call that `self` was made for, with its own arguments, so
        // its caller is responsible for both ranges.
        mapped(unsafe { libc::mremap(address, old_len, len, flags, target) })
    }
}

fn mapped(address: *mut c_void) -> SysResult<Addr> {
    if address == libc::MAP_FAILED {
        return fail(io::Error::last_os_error().raw_os_error().unwrap_or(libc::ENOMEM));
    }
    Ok(Addr(address.expose_provenance()))
}

/// Turns a shared map of `file` into a private one, so that stores no longer reach the file.
///
/// # Panics
/// Panics if the host is out of memory.
pub(crate) fn make_private(addresses: Range<usize>, file: &impl AsFd, offset: u64) {
    let address = without_provenance_mut(addresses.start);
    let fd = file.as_fd().as_raw_fd();
    let protection = libc::PROT_READ | libc::PROT_WRITE;
    let flags = libc::MAP_PRIVATE | libc::MAP_FIXED | libc::MAP_NORESERVE;
    // SAFETY: the range comes from the simulation's table of maps, which every `munmap`, `mremap`
    // and fixed `mmap` of a simulated thread updates, and other threads have no simulated files.
    // So it shows `file` from `offset`, before this call and after it: every pointer into it stays
    // valid, and reads the same bytes.
    let result =
        unsafe { libc::mmap(address, addresses.len(), protection, flags, fd, offset as i64) };
    mapped(result).expect("a map can be replaced");
}
