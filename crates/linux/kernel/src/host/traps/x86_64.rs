//! The registers and instructions that the traps need on x86-64.
//!
//! A trap is a signal. Its handler gets the interrupted thread's registers as a *context*, and the
//! thread resumes with whatever the handler leaves there. So these functions read a system call
//! from a context, and write a simulated result or counter value into it.
//!
//! The vDSO is code that Linux maps into each process, to read clocks without a system call. That
//! would reveal the real time, so `vdso` overwrites its functions with the *stubs* from here.

use libc::{REG_R8, REG_R9, REG_R10, REG_RAX, REG_RCX, REG_RDI, REG_RDX, REG_RIP, REG_RSI};
use libc::{c_void, ucontext_t};
use std::ffi::CStr;

/// The length of the `syscall` instruction.
const SYSCALL_LEN: i64 = 2;
/// The instruction that reads the CPU's counter into `edx:eax`.
const RDTSC: &[u8] = &[0x0f, 0x31];
/// The instruction that also reads the processor's id into `ecx`.
const RDTSCP: &[u8] = &[0x0f, 0x01, 0xf9];

/// The vDSO's functions. Each takes its system call's arguments, in the same registers.
pub(super) const VDSO_FUNCTIONS: [(&CStr, i64); 5] = [
    (c"__vdso_clock_gettime", libc::SYS_clock_gettime),
    (c"__vdso_gettimeofday", libc::SYS_gettimeofday),
    (c"__vdso_time", libc::SYS_time),
    (c"__vdso_getcpu", libc::SYS_getcpu),
    (c"__vdso_getrandom", libc::SYS_getrandom),
];

/// Returns code that makes a system call in place of a function, if it fits there.
pub(super) fn vdso_stub(function: *mut c_void, number: i64) -> Option<[u8; 8]> {
    let [low, high, ..] = number.to_le_bytes();
    // mov eax, number; syscall; ret
    let code = [0xb8, low, high, 0, 0, 0x0f, 0x05, 0xc3];

    // If functions are aligned, even the shortest has room for eight bytes.
    function.cast::<u64>().is_aligned().then_some(code)
}

/// Returns the number and the arguments of a trapped call.
pub(super) fn call(context: &ucontext_t) -> (i64, [usize; 6]) {
    let registers = &context.uc_mcontext.gregs;
    let order = [REG_RDI, REG_RSI, REG_RDX, REG_R10, REG_R8, REG_R9];
    (registers[REG_RAX as usize], order.map(|register| registers[register as usize] as usize))
}

/// Sets the value that the trapped call returns: its result, or the negated error number.
pub(super) fn set_result(context: &mut ucontext_t, result: isize) {
    context.uc_mcontext.gregs[REG_RAX as usize] = result as i64;
}

/// Makes the thread repeat its trapped call, with this sixth argument.
pub(super) fn repeat_with(context: &mut ucontext_t, argument: u32) {
    context.uc_mcontext.gregs[REG_R9 as usize] = argument.into();
    // The thread would resume after its system call instruction, so step back over that.
    context.uc_mcontext.gregs[REG_RIP as usize] -= SYSCALL_LEN;
}

/// Carries out the next instruction if it is `rdtsc` or `rdtscp`, and returns whether it was.
///
/// # Safety
/// That instruction must be readable.
pub(super) unsafe fn emulate_counter(context: &mut ucontext_t, ticks: impl Fn() -> u64) -> bool {
    let registers = &mut context.uc_mcontext.gregs;
    let instruction = registers[REG_RIP as usize] as *const u8;
    let is_next = |opcode: &[u8]| {
        // SAFETY: `all` stops at the first byte that differs, and each proper prefix of the two
        // opcodes is an incomplete instruction.
        (0..opcode.len()).all(|index| unsafe { *instruction.add(index) } == opcode[index])
    };
    let Some(opcode) = [RDTSC, RDTSCP].into_iter().find(|opcode| is_next(opcode)) else {
        return false;
    };

    let ticks = ticks();
    registers[REG_RAX as usize] = (ticks & 0xffff_ffff) as i64;
    registers[REG_RDX as usize] = (ticks >> 32) as i64;
    if opcode == RDTSCP {
        registers[REG_RCX as usize] = 0;
    }

    // Resume after the instruction, which would otherwise trap again.
    registers[REG_RIP as usize] += opcode.len() as i64;
    true
}

/// Returns the base of `fs`, which the C library also keeps at that address.
pub(in crate::host) fn thread_pointer() -> *mut c_void {
    let pointer;
    // SAFETY: every thread of the C library has that word.
    unsafe { std::arch::asm!("mov {}, fs:0", out(reg) pointer, options(readonly, nostack)) };
    pointer
}

/// Returns from the signal handler that has got this context.
///
/// # Safety
/// Its signal frame must be intact, and this thread must be able to go on in the frame's place.
pub(in crate::host) unsafe fn return_to(context: *mut c_void) -> ! {
    // SAFETY: the caller vouches for the frame, which `rt_sigreturn` finds by the stack pointer.
    unsafe {
        std::arch::asm!("mov rsp, {}", "mov eax, 15", "syscall", in(reg) context, options(noreturn))
    }
}
