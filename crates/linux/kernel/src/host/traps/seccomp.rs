//! Traps system calls with a seccomp filter, where Syscall User Dispatch is missing, as on arm64.
//!
//! A simulated thread runs both the code under test, whose calls must be simulated, and the
//! *harness*, Tribunal's own code, whose calls must be real. A thread-local flag, the *selector*,
//! says which is running. A filter cannot read memory, so it raises `SIGSYS` for the calls of both.
//! The handler then forwards those of the harness through the *gate* (`os::gate`), the one address
//! from which the filter allows every call.
//!
//! A filter cannot be removed, and survives `exec`. So only simulated threads have it, and
//! another thread starts their processes (`os::child::launcher`).

use super::cpu;
use crate::os::gate;
use libc::{BPF_ABS, BPF_JEQ, BPF_JMP, BPF_LD, BPF_RET, BPF_W};
use libc::{seccomp_data, siginfo_t, sock_filter, ucontext_t};
use std::mem::offset_of;

/// The `si_code` of a call that a filter has trapped.
const SYS_SECCOMP: i32 = 1;
/// The `si_errno` that distinguishes our filter's traps from those of other filters.
const TAG: u32 = 0x7472;
/// The sixth argument with which `clone` passes the filter. Linux reads only five.
const APPROVED: u32 = 0x7472_6962;
const SET_FILTER: usize = libc::SECCOMP_SET_MODE_FILTER as usize;
/// The size of Linux's set of signals, which is smaller than the C library's.
const SIGSET_SIZE: usize = 8;

/// Returns whether our filter has raised a `SIGSYS`.
pub(super) fn has_raised(info: &siginfo_t) -> bool {
    info.si_code == SYS_SECCOMP && info.si_errno == TAG as i32
}

/// Installs the filter for this thread and its descendants. Returns 0 or the negated error number.
///
/// # Safety
/// The handler of `SIGSYS` must be installed, with `SA_NODEFER`.
pub(super) unsafe fn install() -> isize {
    // A BPF program has one accumulator of 32 bits. `load` fills it from the description of the
    // call, and `skip_unless` skips some instructions unless it has the given value.
    let statement =
        |code: u32, operand| sock_filter { code: code as u16, jt: 0, jf: 0, k: operand };
    let load = |offset: usize| statement(BPF_LD | BPF_W | BPF_ABS, offset as u32);
    let skip_unless =
        |value, count| sock_filter { jf: count, ..statement(BPF_JMP | BPF_JEQ, value) };
    let allow = statement(BPF_RET, libc::SECCOMP_RET_ALLOW);

    let address = offset_of!(seccomp_data, instruction_pointer);
    let mut filter = [
        // Any call at the gate. The address is compared in two halves.
        load(address),
        skip_unless(gate::address() as u32, 3),
        load(address + 4),
        skip_unless((gate::address() >> 32) as u32, 1),
        allow,
        // The return from a signal handler, without which no trap could end.
        load(offset_of!(seccomp_data, nr)),
        skip_unless(libc::SYS_rt_sigreturn as u32, 1),
        allow,
        // A new thread that `forward` has approved.
        skip_unless(libc::SYS_clone as u32, 3),
        load(offset_of!(seccomp_data, args) + 5 * size_of::<u64>()),
        skip_unless(APPROVED, 1),
        allow,
        // Everything else traps.
        statement(BPF_RET, libc::SECCOMP_RET_TRAP | TAG),
    ];

    let program = libc::sock_fprog { len: filter.len() as u16, filter: filter.as_mut_ptr() };
    // SAFETY: Linux only copies the program, and the caller vouches that its traps are handled.
    unsafe {
        gate::call(libc::SYS_prctl, [libc::PR_SET_NO_NEW_PRIVS as usize, 1, 0, 0, 0, 0]);
        gate::call(libc::SYS_seccomp, [SET_FILTER, 0, &raw const program as usize, 0, 0, 0])
    }
}

/// Passes a trapped call of the harness to the real kernel.
///
/// # Safety
/// `context` must be that of the running handler, and its call must be sound.
pub(super) unsafe fn forward(context: &mut ucontext_t) {
    let (number, arguments) = cpu::call(context);
    let result = match number {
        // A new thread could not return from this handler, so the call is repeated in place. The
        // harness makes it only through glibc's `clone`, which has no further use for the register.
        libc::SYS_clone if arguments[0] & libc::CLONE_THREAD as usize != 0 => {
            return cpu::repeat_with(context, APPROVED);
        }
        // glibc then falls back to `clone`.
        libc::SYS_clone3 => -libc::ENOSYS as isize,
        // A new program would inherit the filter, but not the handler.
        libc::SYS_clone | libc::SYS_execve | libc::SYS_execveat => -libc::EPERM as isize,
        #[cfg(target_arch = "x86_64")]
        libc::SYS_fork | libc::SYS_vfork => -libc::EPERM as isize,
        // SAFETY: the caller vouches for the call, and none that is left switches stacks.
        _ => unsafe { gate::call(number, arguments) },
    };
    cpu::set_result(context, result);

    keep_signal_state(context, number);
}

/// Copies the signal mask or the alternate stack into `context`, if the forwarded call may have
/// changed it. The return from the handler restores both from there, which would undo that call.
fn keep_signal_state(context: &mut ucontext_t, number: i64) {
    let mask = &raw mut context.uc_sigmask as usize;
    let stack = &raw mut context.uc_stack as usize;

    // SAFETY: each query writes only to its field of `context`.
    unsafe {
        if number == libc::SYS_rt_sigprocmask {
            gate::call(number, [0, 0, mask, SIGSET_SIZE, 0, 0]);
            // glibc blocks all signals while a thread starts or ends, but a blocked trap is fatal.
            libc::sigdelset(&raw mut context.uc_sigmask, libc::SIGSYS);
        } else if number == libc::SYS_sigaltstack {
            gate::call(number, [0, stack, 0, 0, 0, 0]);
        }
    }
}
