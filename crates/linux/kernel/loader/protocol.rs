//! The memory that a program's process shares with the simulation. Both sides compile this file.
//!
//! Each thread of the program has a [`Slot`], whose `turn` field says which side may use the slot.
//! The thread hands the slot to the simulation when it traps, and after it has carried out one of
//! the simulation's orders.

use core::sync::atomic::{AtomicU8, AtomicU32, AtomicU64};

/// The address of the vDSO. The rest of the loader follows it.
pub const VDSO: usize = 0x6e00_0000_0000;
/// The address of the code to which signal handlers return on arm64, unless they bring their own.
pub const SIGNAL_RETURN: usize = VDSO + 0x400;
/// The address of the shared memory.
pub const SHARED: usize = VDSO + 0x1000_0000;
/// The number of threads that a process and its forks can have at once.
pub const SLOTS: usize = 2048;
/// The size of the stack on which a thread handles its traps.
pub const STACK_SIZE: usize = 32 << 10;
/// The number of words in a thread's saved context: its registers in the order of a signal frame,
/// followed by the address of its vector registers.
pub const CONTEXT_WORDS: usize = if cfg!(target_arch = "aarch64") { 35 } else { 24 };
/// The real signal that makes a running thread trap: `SIGURG`.
pub const INTERRUPT: usize = 23;

/// The value of `turn` while the simulation may use the slot.
pub const HOST: u32 = 0;
/// The value of `turn` while the program's thread may use the slot.
pub const PROGRAM: u32 = 1;

/// Orders the thread to resume with the registers in `context`, until the next trap. `words` then
/// holds the start of the trap's `siginfo_t`.
pub const RESUME: u32 = 0;
/// Orders the thread to make the real system call whose number and arguments are in `words`. Like
/// `MAP` and `CLONE`, it leaves its result in the first word.
pub const CALL: u32 = 1;
/// Orders the thread to open the first of [`Shared::paths`], and map it with the `mmap` call in
/// `words`. The call's descriptor argument holds the flags for `open`.
pub const MAP: u32 = 2;
/// Orders a real `clone`. `words` holds the flags, the child's slot and its thread pointer.
pub const CLONE: u32 = 3;
/// Orders the thread to exit.
pub const EXIT: u32 = 4;
/// Orders the thread to fork for another simulation. [`Shared::paths`] names that simulation's copy
/// of this memory, and its *lifeline*: the pipe whose closing kills the child. The child waits for
/// orders in the same slot of the copy.
pub const FORK: u32 = 5;
/// Orders a child of [`FORK`] to recreate the thread of another slot, because a fork copies only
/// the calling thread. `words` is as for [`CLONE`].
pub const REVIVE: u32 = 6;
/// Orders the thread to leave its thread pointer in the first word.
pub const TELL_THREAD_POINTER: u32 = 7;

/// The layout of the shared memory. A forked child uses the same memory as its parent.
#[repr(C)]
pub struct Shared {
    /// The readings of the machine's monotonic and wall clocks when the running thread was resumed.
    pub clocks: [AtomicU64; 2],
    /// The number of times that the thread has read each clock since it was resumed.
    pub reads: [AtomicU64; 2],
    /// The virtual time that each of those reads takes, in nanoseconds.
    pub read_time: AtomicU64,
    /// The number of clock reads that a thread may make without a trap. The next read calls
    /// `sched_yield` first.
    pub max_reads: AtomicU32,
    /// The core on which the running thread appears to run.
    pub core: AtomicU32,
    /// How many more instructions a single-stepped thread may run before it reports to the
    /// simulation. It also reports before any instruction that is not `Opcode::Plain`. The loader's
    /// own instructions do not count.
    pub steps_left: AtomicU32,
    /// Nonzero if a seccomp filter traps the calls, and zero if Syscall User Dispatch does.
    pub uses_filter: AtomicU32,
    /// The NUL-terminated paths of the files for [`MAP`] and [`FORK`].
    pub paths: [[AtomicU8; 64]; 2],
    /// One slot per thread. The main thread uses slot 0.
    pub slots: [Slot; SLOTS],
}

/// The mailbox of one thread.
#[repr(C)]
pub struct Slot {
    /// The side that may use the slot: [`HOST`] or [`PROGRAM`]. The other waits on it as a futex.
    pub turn: AtomicU32,
    /// The order for the thread's next turn, such as [`RESUME`] or [`CALL`].
    pub order: AtomicU32,
    /// The order's arguments and results.
    pub words: [AtomicU64; 7],
    /// The address of the thread's signal frame.
    pub frame: AtomicU64,
    /// The thread's registers at its last trap.
    pub context: [AtomicU64; CONTEXT_WORDS],
}
