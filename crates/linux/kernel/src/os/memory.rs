//! Reads and writes the memory of the code under test, in this process or in another.

use super::raw;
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

/// A process's memory, as the real kernel sees it: a bad address returns an error instead of
/// raising a signal.
pub(crate) trait RealMemory {
    fn read(&self, address: Addr, into: &mut [u8]) -> Result<(), Errno>;

    fn write(&self, address: Addr, bytes: &[u8]) -> Result<(), Errno>;
}

/// The real memory of this process.
///
/// A write changes memory behind the compiler's back. So use it only for what the code under test
/// was about to write itself.
pub(crate) struct CheckedMemory;

impl RealMemory for CheckedMemory {
    fn read(&self, address: Addr, into: &mut [u8]) -> Result<(), Errno> {
        ProcessMemory(raw::thread_id()).read(address, into)
    }

    fn write(&self, address: Addr, bytes: &[u8]) -> Result<(), Errno> {
        ProcessMemory(raw::thread_id()).write(address, bytes)
    }
}

/// The memory of the real thread with this id.
pub(super) struct ProcessMemory(pub(super) i32);

impl RealMemory for ProcessMemory {
    fn read(&self, address: Addr, into: &mut [u8]) -> Result<(), Errno> {
        // SAFETY: the local range is `into`, which may be overwritten.
        unsafe { self.copy(libc::SYS_process_vm_readv, into.as_mut_ptr(), address, into.len()) }
    }

    fn write(&self, address: Addr, bytes: &[u8]) -> Result<(), Errno> {
        // SAFETY: the local range is `bytes`, which this call only reads.
        unsafe { self.copy(libc::SYS_process_vm_writev, bytes.as_ptr(), address, bytes.len()) }
    }
}

impl ProcessMemory {
    /// Calls `process_vm_readv` or `process_vm_writev`, as `number` selects.
    ///
    /// # Safety
    /// The `len` bytes at `local` must be valid for what the call does to them.
    unsafe fn copy(
        &self,
        number: i64,
        local: *const u8,
        remote: Addr,
        len: usize,
    ) -> Result<(), Errno> {
        if len == 0 {
            return Ok(());
        }
        let local = [local.expose_provenance(), len];
        let remote = [remote.0, len];
        let local = local.as_ptr() as usize;
        let remote = remote.as_ptr() as usize;
        // SAFETY: both vectors are alive, and the caller vouches for the local range. The real
        // kernel checks the remote one.
        match unsafe { raw::syscall(number, [self.0 as usize, local, 1, remote, 1, 0]) } {
            count if count == len as isize => Ok(()),
            0.. => fail(libc::EFAULT),
            errno => fail(-errno as i32),
        }
    }
}
