//! The loader's instructions, signal frames and vDSO on arm64.

use crate::protocol::{CONTEXT_WORDS, HOST, SIGNAL_RETURN, VDSO};
use crate::{call, cloned, start, vdso};
use core::arch::{asm, global_asm};

/// System call numbers.
pub mod nr {
    pub const CLOCK_GETTIME: usize = 113;
    pub const CLONE: usize = 220;
    pub const CLOSE: usize = 57;
    pub const CLOSE_RANGE: usize = 436;
    pub const DUP3: usize = 24;
    pub const EXIT_GROUP: usize = 94;
    pub const FCNTL: usize = 25;
    pub const FUTEX: usize = 98;
    pub const GETPID: usize = 172;
    pub const MMAP: usize = 222;
    pub const OPENAT: usize = 56;
    pub const PRCTL: usize = 167;
    pub const READ: usize = 63;
    pub const SCHED_YIELD: usize = 124;
    pub const SECCOMP: usize = 277;
    pub const SETPGID: usize = 154;
    pub const SIGACTION: usize = 134;
    pub const SIGALTSTACK: usize = 132;
    pub const SIGPROCMASK: usize = 135;
}

/// `x0` to `x30`, the stack pointer, the program counter and the processor's state.
pub const WRITABLE_REGISTERS: usize = CONTEXT_WORDS - 1;
/// A signal frame starts with a `siginfo_t` of this size, and its context follows.
const INFO_LEN: usize = 128;

global_asm!(
    ".globl _start, gate_start, gate_end, real_call, real_clone, real_exit, return_from_trap",
    "_start: bl {start}",
    "gate_start:",
    "real_call: ldp x4, x5, [x0, 40]; ldp x2, x3, [x0, 24]; ldr x1, [x0, 16]; ldp x8, x0, [x0]",
    "  svc 0; ret",
    // The child's stack starts with a copy of its parent's signal frame.
    "real_clone: sub x1, x1, {info}; mov x3, x2; mov x8, 220; svc 0; cbz x0, 2f; ret",
    "2: add x0, sp, {info}; bl {cloned}",
    "return_from_trap: mov x8, 139; svc 0",
    // Another thread may get this one's stack as soon as the turn is passed.
    "real_exit: mov w1, {host}; stlr w1, [x0]; mov x1, 1; mov x2, 1; mov x8, 98; svc 0",
    "  mov x0, 0; mov x8, 93; svc 0; udf 0",
    "gate_end:",
    start = sym start,
    cloned = sym cloned,
    host = const HOST,
    info = const INFO_LEN,
);

/// The start of `ucontext_t`.
#[repr(C)]
pub struct Context {
    flags_and_link: [usize; 2],
    pub signal_stack: [usize; 3],
    mask_and_padding: [u64; 17],
    fault_address: u64,
    pub registers: [u64; WRITABLE_REGISTERS],
    padding: u64,
    /// The first of the records that follow, which has the vector registers.
    vectors: [u8; 0],
}

impl Context {
    /// Returns the address of the vector registers.
    pub fn vectors(&self) -> u64 {
        self.vectors.as_ptr() as u64
    }

    /// Does nothing. On arm64, a system call's signal frame has no pointers into itself, so a copy
    /// needs no correction. The exception is a program that uses SME (the Scalable Matrix
    /// Extension), which the simulation does not advertise.
    pub fn relocate(&mut self, _shift: usize) {}

    /// Repairs the registers of a trapped call. Always returns `true`, because on arm64 every
    /// signal is reported to the simulation.
    ///
    /// `x0` holds both a call's first argument and its result. Linux therefore mistakes an argument
    /// such as -512 for its internal code to restart a call, and either rewinds the program counter
    /// or replaces the argument with `-EINTR`. This undoes both.
    pub fn take_trap(&mut self, signal: i32, info: &[u64; 4]) -> bool {
        const SIGSYS: i32 = 31;
        const SYS_SECCOMP: i32 = 1;
        const PROGRAM_COUNTER: usize = 32;
        const INTERRUPTED: i64 = -4;

        let [signal_and_errno, code, after_call, _] = *info;
        if signal == SIGSYS && code as i32 == SYS_SECCOMP {
            self.registers[PROGRAM_COUNTER] = after_call;
            if self.registers[0] as i64 == INTERRUPTED {
                // The filter has put the argument's lowest bits in `si_errno`.
                self.registers[0] = (signal_and_errno >> 32) as i16 as u64;
            }
        }
        true
    }
}

/// Turns pointer authentication off, if the processor has it. Its keys are random, so the signed
/// addresses on a stack would differ in each run.
pub fn prepare() {
    const PR_PAC_SET_ENABLED_KEYS: usize = 60;
    const ADDRESS_KEYS: usize = 0xf;
    // SAFETY: the call takes no pointers, and no function of the loader signs its return address.
    unsafe { call!(nr::PRCTL, PR_PAC_SET_ENABLED_KEYS, ADDRESS_KEYS, 0) };
}

/// Makes a simulated system call.
///
/// # Safety
/// The call must be sound with these arguments.
pub unsafe fn trap(number: usize, first: usize, second: usize) -> isize {
    let result;
    // SAFETY: the caller guarantees that the call is sound with these arguments.
    unsafe { asm!("svc 0", in("x8") number, inout("x0") first => result, in("x1") second) };
    result
}

/// Copies `len` bytes as whole words. The loader has no `memcpy`.
///
/// # Safety
/// Both ranges must be valid and aligned, and must not overlap.
pub unsafe fn copy(from: *const u8, to: *mut u8, len: usize) {
    for index in 0..len / size_of::<u64>() {
        // SAFETY: the caller guarantees that both ranges are valid, aligned and disjoint.
        unsafe { to.cast::<u64>().add(index).write_volatile(from.cast::<u64>().add(index).read()) };
    }
}

/// Returns `tpidr_el0`.
pub fn thread_pointer() -> isize {
    let pointer;
    // SAFETY: the instruction only reads a register.
    unsafe { asm!("mrs {}, tpidr_el0", out(reg) pointer, options(nomem, nostack)) };
    pointer
}

// Unwinders recognize a signal frame by the two instructions of `rt_sigreturn`.
vdso::image! {
    machine: 183, version: "LINUX_2.6.39", version_hash: 0x075f_cb89,
    names: [
        "__kernel_rt_sigreturn",
        "__kernel_clock_gettime",
        "__kernel_gettimeofday",
        "__kernel_clock_getres"
    ],
    code: ".org {signal_return}; .Lcode1: mov x8, 139; svc 0
        .Lcode2: b {clock_gettime}; .Lcode3: b {gettimeofday}; .Lcode4: mov x8, 114; svc 0; ret",
    signal_return = const SIGNAL_RETURN - VDSO,
    clock_gettime = sym vdso::clock_gettime,
    gettimeofday = sym vdso::gettimeofday,
}
