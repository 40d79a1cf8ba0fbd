//! The loader's instructions, signal frames and vDSO on x86-64.

#[path = "opcode.rs"]
mod opcode;

use crate::protocol::{CONTEXT_WORDS, HOST, SHARED, VDSO};
use crate::vdso::{self, SECOND, WALL, read};
use crate::{call, cloned, shared, start};
use core::arch::{asm, global_asm};
use core::sync::atomic::Ordering::Relaxed;
use opcode::Opcode;

/// System call numbers.
pub mod nr {
    pub const ARCH_PRCTL: usize = 158;
    pub const CLOCK_GETTIME: usize = 228;
    pub const CLONE: usize = 56;
    pub const CLOSE: usize = 3;
    pub const CLOSE_RANGE: usize = 436;
    pub const DUP3: usize = 292;
    pub const EXIT_GROUP: usize = 231;
    pub const FCNTL: usize = 72;
    pub const FUTEX: usize = 202;
    pub const GETPID: usize = 39;
    pub const MMAP: usize = 9;
    pub const OPENAT: usize = 257;
    pub const PRCTL: usize = 157;
    pub const READ: usize = 0;
    pub const SCHED_YIELD: usize = 24;
    pub const SECCOMP: usize = 317;
    pub const SETPGID: usize = 109;
    pub const SIGACTION: usize = 13;
    pub const SIGALTSTACK: usize = 131;
    pub const SIGPROCMASK: usize = 14;
}

/// The general registers, the instruction pointer and the flags.
pub const WRITABLE_REGISTERS: usize = 18;

// The entry point and the *gate*, the only code whose system calls are real. `main.rs` declares
// these functions. The calls are `clone` (56), `rt_sigreturn` (15), `futex` (202, to wake one
// waiter) and `exit` (60).
global_asm!(
    ".globl _start, gate_start, gate_end, real_call, real_clone, real_exit, return_from_trap",
    "_start: call {start}",
    "gate_start:",
    "real_call: mov rax, [rdi]; mov rsi, [rdi + 16]; mov rdx, [rdi + 24]; mov r10, [rdi + 32]",
    "  mov r8, [rdi + 40]; mov r9, [rdi + 48]; mov rdi, [rdi + 8]; syscall; ret",
    // The child's stack starts with a copy of its parent's signal frame.
    "real_clone: mov r8, rdx; mov eax, 56; syscall; test rax, rax; jz 2f; ret",
    "2: mov rdi, rsp; call {cloned}",
    "return_from_trap: mov eax, 15; syscall",
    // Another thread may get this one's stack as soon as the turn is passed.
    "real_exit: mov dword ptr [rdi], {host}; mov esi, 1; mov edx, 1; mov eax, 202; syscall",
    "  xor edi, edi; mov eax, 60; syscall; ud2",
    "gate_end:",
    start = sym start,
    cloned = sym cloned,
    host = const HOST,
);

/// The start of `ucontext_t`.
#[repr(C)]
pub struct Context {
    flags_and_link: [usize; 2],
    pub signal_stack: [usize; 3],
    pub registers: [u64; CONTEXT_WORDS - 1],
    vectors: u64,
}

impl Context {
    /// Returns the address of the vector registers.
    pub fn vectors(&self) -> u64 {
        self.vectors
    }

    /// Corrects the pointers of a frame that has been copied to an address `shift` bytes higher.
    pub fn relocate(&mut self, shift: usize) {
        self.vectors = self.vectors.wrapping_add(shift as u64);
    }

    /// Returns whether a signal must be reported to the simulation. Most single steps are only
    /// counted.
    pub fn take_trap(&mut self, signal: i32, info: &[u64; 4]) -> bool {
        const SIGTRAP: i32 = 5;
        const TRAP_TRACE: i32 = 2;
        const RIP: usize = 16;
        let is_step = signal == SIGTRAP && info[1] as i32 == TRAP_TRACE;
        !(is_step && counts_step(self.registers[RIP] as usize))
    }
}

/// Counts a single step against `Shared::steps_left`. Returns `true` if the thread can go on to the
/// instruction at `next` without reporting to the simulation. Reporting every step would cost two
/// context switches each.
fn counts_step(next: usize) -> bool {
    const NULL_PAGE: usize = 4096;
    let Some(left) = shared().steps_left.load(Relaxed).checked_sub(1) else { return false };
    // The loader's own instructions, such as those of its vDSO, do not count.
    if (VDSO..SHARED).contains(&next) {
        return true;
    }

    shared().steps_left.store(left, Relaxed);
    // SAFETY: the processor is about to fetch the same bytes. If it cannot, then the program has
    // jumped astray, and this read raises the signal that the fetch would.
    let byte_at = |offset: usize| unsafe { ((next + offset) as *const u8).read_volatile() };
    // A jump to a null pointer must fault in the program, and not in this handler.
    left > 0 && (next < NULL_PAGE || Opcode::of(byte_at) == Opcode::Plain)
}

/// Does nothing: unlike arm64, this processor needs no setup.
pub fn prepare() {}

/// Makes a simulated system call.
///
/// # Safety
/// The call must be sound with these arguments.
pub unsafe fn trap(number: usize, first: usize, second: usize) -> isize {
    let result;
    // SAFETY: the caller guarantees that the call is sound with these arguments.
    unsafe {
        asm!("syscall", inout("rax") number => result, in("rdi") first, in("rsi") second,
            out("rcx") _, out("r11") _);
    }
    result
}

/// Copies `len` bytes. The loader has no `memcpy`.
///
/// # Safety
/// Both ranges must be valid, and must not overlap.
pub unsafe fn copy(from: *const u8, to: *mut u8, len: usize) {
    // SAFETY: the caller guarantees that both ranges are valid and disjoint.
    unsafe {
        asm!("rep movsb", inout("rdi") to => _, inout("rsi") from => _, inout("rcx") len => _)
    };
}

/// Returns the base of `fs`.
pub fn thread_pointer() -> isize {
    const GET_FS: usize = 0x1003;
    let mut base = 0_isize;
    // SAFETY: the call writes one word, to a local.
    unsafe { call!(nr::ARCH_PRCTL, GET_FS, &raw mut base) };
    base
}

vdso::image! {
    machine: 62, version: "LINUX_2.6", version_hash: 0x03ae_75f6,
    names: ["__vdso_clock_gettime", "__vdso_gettimeofday", "__vdso_time", "__vdso_getcpu"],
    code: ".Lcode1: jmp {clock_gettime}; .Lcode2: jmp {gettimeofday}
        .Lcode3: jmp {time}; .Lcode4: jmp {getcpu}",
    clock_gettime = sym vdso::clock_gettime,
    gettimeofday = sym vdso::gettimeofday,
    time = sym time,
    getcpu = sym getcpu,
}

extern "C" fn time(result: Option<&mut u64>) -> u64 {
    let seconds = read(WALL) / SECOND;
    result.into_iter().for_each(|result| *result = seconds);
    seconds
}

extern "C" fn getcpu(cpu: Option<&mut u32>, node: Option<&mut u32>) -> isize {
    cpu.into_iter().for_each(|cpu| *cpu = shared().core.load(Relaxed));
    node.into_iter().for_each(|node| *node = 0);
    0
}
