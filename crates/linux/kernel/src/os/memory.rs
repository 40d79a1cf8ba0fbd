//! The memory of a caller that runs in this process.

use crate::errno::{Errno, fail};
use crate::memory::{Addr, Memory};
use std::ptr;

/// This process's memory, during one system call.
pub(crate) struct LocalMemory(());

impl LocalMemory {
    /// Grants access to the caller's memory.
    ///
    /// # Safety
    /// The value may be used for one system call only. Each address among its arguments must be
    /// valid for the accesses that Linux would make, or lie outside the range of user addresses.
    pub(crate) unsafe fn new() -> Self {
        Self(())
    }
}

/// Fails as Linux does for the addresses that can never be mapped, such as null.
fn check(address: Addr, len: usize) -> Result<(), Errno> {
    const MMAP_MIN_ADDR: usize = 4096;
    let end = address.0.checked_add(len).filter(|end| isize::try_from(*end).is_ok());
    if address.0 >= MMAP_MIN_ADDR && end.is_some() { Ok(()) } else { fail(libc::EFAULT) }
}

impl Memory for LocalMemory {
    fn read(&self, address: Addr, into: &mut [u8]) -> Result<(), Errno> {
        if !into.is_empty() {
            check(address, into.len())?;
            let from = ptr::with_exposed_provenance(address.0);
            // SAFETY: handlers read only what Linux would, so `new`'s caller vouches for the
            // source. `into` is the kernel's own, and no other simulated thread is running.
            unsafe { ptr::copy_nonoverlapping(from, into.as_mut_ptr(), into.len()) };
        }
        Ok(())
    }

    fn write(&self, address: Addr, bytes: &[u8]) -> Result<(), Errno> {
        if !bytes.is_empty() {
            check(address, bytes.len())?;
            let to = ptr::with_exposed_provenance_mut(address.0);
            // SAFETY: as in `read`, for the destination.
            unsafe { ptr::copy_nonoverlapping(bytes.as_ptr(), to, bytes.len()) };
        }
        Ok(())
    }
}
