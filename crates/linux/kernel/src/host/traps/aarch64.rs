//! The registers and instructions that the traps need on arm64.
//!
//! A trap is a signal. Its handler gets the interrupted thread's registers as a *context*, and the
//! thread resumes with whatever the handler leaves there. So these functions read a system call
//! from a context, and write a simulated result or counter value into it.
//!
//! The vDSO is code that Linux maps into each process, to read clocks without a system call. That
//! would reveal the real time, so `vdso` overwrites its functions with the *stubs* from here.

use crate::program::registers::CounterRead;
use libc::{c_void, ucontext_t};
use std::ffi::CStr;

/// The vDSO's functions. Each takes its system call's arguments, in the same registers.
pub(super) const VDSO_FUNCTIONS: [(&CStr, i64); 3] = [
    (c"__kernel_clock_gettime", libc::SYS_clock_gettime),
    (c"__kernel_gettimeofday", libc::SYS_gettimeofday),
    (c"__kernel_getrandom", libc::SYS_getrandom),
];

/// Returns code that makes a system call in place of a function, if it fits there.
pub(super) fn vdso_stub(function: *mut c_void, number: i64) -> Option<Vec<u8>> {
    const RTLD_DL_SYMENT: i32 = 1;

    // bti c; mov x8, number; svc 0; ret
    let code = [0xd503_245f, 0xd280_0008 | (number as u32) << 5, 0xd400_0001, 0xd65f_03c0];

    // SAFETY: all zeros is a valid `Dl_info`, and `dladdr1` only compares the address. It leaves
    // `symbol` null, or points it into the symbol table of the vDSO, which is never unmapped.
    let room = unsafe {
        let (mut info, mut symbol) = (std::mem::zeroed(), std::ptr::null_mut());
        libc::dladdr1(function, &raw mut info, &raw mut symbol, RTLD_DL_SYMENT);
        symbol.cast::<libc::Elf64_Sym>().as_ref()?.st_size
    };

    // A stub that is longer than the function's symbol would overwrite the next function.
    (room >= size_of_val(&code) as u64).then(|| code.map(u32::to_le_bytes).concat())
}

/// Returns the number and the arguments of a trapped call.
pub(super) fn call(context: &ucontext_t) -> (i64, [usize; 6]) {
    // Linux takes the number in the lower half of `x8`, and the arguments in `x0` to `x5`.
    let registers = &context.uc_mcontext.regs;
    ((registers[8] as i32).into(), std::array::from_fn(|index| registers[index] as usize))
}

/// Sets the value that the trapped call returns: its result, or the negated error number.
pub(super) fn set_result(context: &mut ucontext_t, result: isize) {
    context.uc_mcontext.regs[0] = result as u64;
}

/// Makes the thread repeat its trapped call, with this sixth argument.
pub(super) fn repeat_with(context: &mut ucontext_t, argument: u32) {
    context.uc_mcontext.regs[5] = argument.into();
    // The thread would resume after its system call instruction, so step back over that.
    context.uc_mcontext.pc -= 4;
}

/// Carries out the next instruction if it reads the counter or its frequency, and returns whether
/// it did.
///
/// # Safety
/// That instruction must be readable.
pub(super) unsafe fn emulate_counter(context: &mut ucontext_t, ticks: impl Fn() -> u64) -> bool {
    let state = &mut context.uc_mcontext;
    // SAFETY: the caller vouches for it, and every instruction is an aligned word.
    let instruction = unsafe { *(state.pc as *const u32) };
    let Some(read) = CounterRead::of(instruction) else { return false };

    read.finish(&mut state.regs, ticks);
    state.pc += 4;
    true
}

/// Returns `tpidr_el0`.
pub(in crate::host) fn thread_pointer() -> *mut c_void {
    let pointer;
    // SAFETY: the instruction only reads a register.
    unsafe { std::arch::asm!("mrs {}, tpidr_el0", out(reg) pointer, options(nomem, nostack)) };
    pointer
}

/// Returns from the signal handler that has got this context.
///
/// # Safety
/// Its signal frame must be intact, and this thread must be able to go on in the frame's place.
pub(in crate::host) unsafe fn return_to(context: *mut c_void) -> ! {
    let frame = context.wrapping_byte_sub(size_of::<libc::siginfo_t>());
    // SAFETY: the caller vouches for the frame, which `rt_sigreturn` finds by the stack pointer.
    unsafe {
        std::arch::asm!("mov sp, x0", "mov x8, 139", "svc 0", in("x0") frame, options(noreturn))
    }
}
