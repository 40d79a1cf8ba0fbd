//! Sets the breakpoints in this process's executable, and builds the stubs that bypass them.
//!
//! A *site* is an atomic instruction whose first byte a breakpoint replaces.
//!
//! The harness and the threads outside the simulation run the same code, so a site's first byte
//! cannot be restored temporarily to step over it. Instead each site has a *stub*: a copy of its
//! instruction, followed by a jump to the instruction after the site.
//!
//! A breakpoint is an invalid instruction, rather than `int3`, so that a debugger can pass its
//! signal on to the process.

use crate::os::code::Site;
use crate::os::raw;
use std::cell::UnsafeCell;
use std::ops::Range;

/// The instruction `push es`, which x86-64 does not have.
const INVALID: u8 = 0x06;
const JUMP: u8 = 0xe9;
const JUMP_LEN: usize = 5;

const PAGE: usize = 4096;
const MAX_SITES: usize = 65_536;
/// The code of one stub: an instruction of up to 15 bytes, and a jump.
type Stub = [u8; 32];

/// The stubs and their sites. They are a static, so that they lie within 2 GiB of the code and its
/// data, as 32-bit displacements require.
#[repr(C, align(4096))]
struct Table {
    stubs: [Stub; MAX_SITES],
    /// The stub of the running thread, if that must stop after its instruction.
    stopping: [Stub; PAGE / size_of::<Stub>()],
    /// The sites' addresses in order, and their first bytes.
    addresses: [usize; MAX_SITES],
    first_bytes: [u8; MAX_SITES],
    len: usize,
}

/// A wrapper that shares the table without synchronization. Any atomic instruction might be a site,
/// so the signal handler cannot use one to reach the table.
struct Shared(UnsafeCell<Table>);

// SAFETY: only `fill` and `stop_after` write to it, and their contracts exclude races.
unsafe impl Sync for Shared {}

static TABLE: Shared = Shared(UnsafeCell::new(Table {
    stubs: [[0; 32]; MAX_SITES],
    stopping: [[0; 32]; PAGE / size_of::<Stub>()],
    addresses: [0; MAX_SITES],
    first_bytes: [0; MAX_SITES],
    len: 0,
}));

/// Builds the stubs, and makes the executable's `code` writable. Returns whether it could.
///
/// # Safety
/// This may be called only once, and before any other function of this module. The sites must be
/// those of `code`, in order.
pub(super) unsafe fn fill(code: Range<u64>, sites: impl Iterator<Item = Site>) -> bool {
    // SAFETY: no breakpoint is set, so nothing else uses the table.
    let table = unsafe { &mut *TABLE.0.get() };
    let stubs = (&raw const table.stubs).addr();
    let start = code.start as usize / PAGE * PAGE;
    if !allow_all(start..code.end as usize)
        || !allow_all(stubs..(&raw const table.addresses).addr())
    {
        return false;
    }

    for (index, site) in sites.take(MAX_SITES).enumerate() {
        let stub = &mut table.stubs[index];
        let jump = copy_instruction(&site, stub);
        let distance = (site.end() as usize).wrapping_sub(stub.as_ptr().addr() + jump + JUMP_LEN);
        stub[jump] = JUMP;
        stub[jump + 1..jump + JUMP_LEN].copy_from_slice(&(distance as u32).to_le_bytes());

        table.addresses[index] = site.address as usize;
        table.first_bytes[index] = site.code()[0];
        table.len += 1;
    }
    true
}

fn allow_all(Range { start, end }: Range<usize>) -> bool {
    let access = (libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC) as usize;
    // SAFETY: the range is in a private map of the executable, and only gains a right.
    unsafe { raw::syscall(libc::SYS_mprotect, [start, end - start, access, 0, 0, 0]) == 0 }
}

/// Copies a site's instruction into `stub`, and adjusts any `rip`-relative displacement to the new
/// address. Returns the instruction's length.
fn copy_instruction(site: &Site, stub: &mut Stub) -> usize {
    let moved_by = (site.address as usize).wrapping_sub(stub.as_ptr().addr());
    stub[..site.code().len()].copy_from_slice(site.code());

    if let Some(distance) = site.relative_at.and_then(|at| stub[at.into()..].first_chunk_mut()) {
        *distance = u32::from_le_bytes(*distance).wrapping_add(moved_by as u32).to_le_bytes();
    }
    site.code().len()
}

/// Returns the addresses and the first bytes of the sites.
fn sites() -> (&'static [usize], &'static [u8]) {
    let table = TABLE.0.get();
    // SAFETY: only `fill` writes to these fields, and it has returned or has not begun.
    let (addresses, first_bytes, len) =
        unsafe { (&(*table).addresses, &(*table).first_bytes, (*table).len) };
    (&addresses[..len], &first_bytes[..len])
}

/// Sets or removes all breakpoints.
pub(super) fn set_armed(arms: bool) {
    let (addresses, first_bytes) = sites();
    for (address, first_byte) in addresses.iter().zip(first_bytes) {
        let byte = if arms { INVALID } else { *first_byte };
        // SAFETY: `fill` has made the code writable. A thread that runs it gets either the site's
        // instruction, or a signal whose handler leads it through a copy of that.
        unsafe { std::ptr::with_exposed_provenance_mut::<u8>(*address).write_volatile(byte) };
    }
}

/// Returns the address of the stub for the site at this address, if there is one.
pub(super) fn stub_for(address: usize) -> Option<usize> {
    let index = sites().0.binary_search(&address).ok()?;
    Some(TABLE.0.get().expose_provenance() + index * size_of::<Stub>())
}

/// A stub that ends with a breakpoint, in place of its jump.
pub(super) struct StoppingStub {
    pub(super) start: usize,
    pub(super) breakpoint: usize,
}

/// Writes a stub through which a thread stops after a site's instruction.
///
/// # Safety
/// Only the running thread of the simulation may call this, and it must run the stub at once.
pub(super) unsafe fn stop_after(site: &Site) -> StoppingStub {
    // SAFETY: the previous caller has run its stub, and no other thread uses this field.
    let stub = unsafe { &mut (*TABLE.0.get()).stopping[0] };
    let len = copy_instruction(site, stub);
    stub[len] = INVALID;

    let start = stub.as_ptr().expose_provenance();
    StoppingStub { start, breakpoint: start + len }
}
