//! The one instruction whose system calls always pass the seccomp filter of `host::traps`.
//!
//! That filter turns a simulated thread's system calls into signals, so that the simulated kernel
//! can answer them. But the simulator runs on the same threads, and needs real calls of its own.
//! A filter can see the address from which a call is made, so it allows one address: the *gate*.
//!
//! The gate is a naked function. The compiler neither inlines it nor adds a prologue, so its system
//! call instruction exists once, at a known offset.

use std::arch::naked_asm;

/// The contents of a register.
type Word = usize;

/// The bytes of `gate` up to and including its system call instruction: 3 + 5 + 2 on x86-64, and
/// 4 + 4 on arm64. This must change whenever the assembly does.
const END_OF_CALL: usize = if cfg!(target_arch = "x86_64") { 10 } else { 8 };

/// Makes a real system call, and returns its result or the negated error number. Leaves `errno`
/// unchanged.
///
/// # Safety
/// The call must be sound with these arguments.
pub(crate) unsafe fn call(number: i64, [a, b, c, d, e, f]: [Word; 6]) -> isize {
    // SAFETY: the caller vouches for the call.
    unsafe { gate(a, b, c, d, e, f, number) }
}

/// Returns the address that a filter sees for these calls: that of the next instruction.
pub(crate) fn address() -> usize {
    (gate as *const ()).addr() + END_OF_CALL
}

// The number comes last, so that the arguments arrive almost where Linux expects them.
//
// SAFETY: both bodies leave the stack alone, and change only registers that the caller saves. Their
// unwind information lets a stack trace pass through them.
#[cfg(target_arch = "x86_64")]
#[unsafe(naked)]
unsafe extern "C" fn gate(a: Word, b: Word, c: Word, d: Word, e: Word, f: Word, nr: i64) -> isize {
    // Linux takes the fourth argument in `r10`, and the number, which is on the stack, in `rax`.
    naked_asm!(".cfi_startproc; mov r10, rcx; mov rax, [rsp + 8]; syscall; ret; .cfi_endproc")
}

#[cfg(target_arch = "aarch64")]
#[unsafe(naked)]
unsafe extern "C" fn gate(a: Word, b: Word, c: Word, d: Word, e: Word, f: Word, nr: i64) -> isize {
    // Linux takes the number in `x8`.
    naked_asm!(".cfi_startproc; mov x8, x6; svc 0; ret; .cfi_endproc")
}
