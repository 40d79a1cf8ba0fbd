//! The memory that a program's process shares with the simulation. Both sides compile this file.
//!
//! Each thread of the program has a [`Slot`], whose `turn` says which side may use it. The thread
//! passes the turn when it traps, and when it has carried out an order.

use core::sync::atomic::{AtomicU8, AtomicU32, AtomicU64};

/// The address of the vDSO. The rest of the loader follows it.
pub const VDSO: usize = 0x6e00_0000_0000;
/// The number of threads that a process and its forks can have at once.
pub const SLOTS: usize = 2048;
/// The number of words in a context: those of `gregset_t`, and the address of the vector registers.
pub const CONTEXT_WORDS: usize = 24;
/// The virtual time that reading a clock takes, in nanoseconds.
pub const READ_TIME: u64 = 100;
/// The real signal that makes a running thread trap: `SIGURG`.
pub const INTERRUPT: usize = 23;

/// A turn: the simulation may use the slot.
pub const HOST: u32 = 0;
/// A turn: the program's thread may use the slot.
pub const PROGRAM: u32 = 1;

/// An order: go on with the registers in `context`, until the next trap. Then `words` has the start
/// of the trap's `siginfo_t`.
pub const RESUME: u32 = 0;
/// An order: make the real system call whose number and arguments are in `words`. Like the next two
/// orders, it leaves its result in the first word.
pub const CALL: u32 = 1;
/// An order: open [`Shared::path`], and make the `mmap` call in `words` for it. The flags for
/// `open` are in place of the descriptor.
pub const MAP: u32 = 2;
/// An order: make a real `clone`. `words` has the flags, the child's slot and its thread pointer.
pub const CLONE: u32 = 3;
/// An order: end the thread.
pub const EXIT: u32 = 4;

/// The shared memory. A fork shares its parent's.
#[repr(C)]
pub struct Shared {
    /// The machine's monotonic clock and its wall clock, when the running thread was resumed.
    pub clocks: [AtomicU64; 2],
    /// How often the thread has read each of them since.
    pub reads: [AtomicU64; 2],
    /// The file for [`MAP`], with a terminating zero.
    pub path: [AtomicU8; 64],
    /// The first slot is the first thread's.
    pub slots: [Slot; SLOTS],
}

/// The mailbox of one thread.
#[repr(C)]
pub struct Slot {
    /// [`HOST`] or [`PROGRAM`]. The other side waits on it as a futex.
    pub turn: AtomicU32,
    /// What the thread does in its next turn.
    pub order: AtomicU32,
    /// The order's arguments and results.
    pub words: [AtomicU64; 7],
    /// The thread's registers at its last trap.
    pub context: [AtomicU64; CONTEXT_WORDS],
}
