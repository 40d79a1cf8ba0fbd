//! Catches what bypasses the C library: system calls, and reads of the CPU's counter.
//!
//! Most calls of the code under test reach the simulation through redefined C functions. The rest
//! would reach the real kernel or the real time, and make a run unrepeatable. So Linux is asked to
//! *trap* them: to raise a signal instead, whose handler puts a simulated result in the registers.
//!
//! - A system call raises `SIGSYS`, through Syscall User Dispatch. That feature of Linux traps a
//!   thread's calls while its *selector*, a thread-local byte, is 1. The simulated kernel clears it
//!   while it runs, so its own calls are real. Where the feature is missing, `seccomp` is used.
//! - A read of the counter, such as `rdtsc`, raises `SIGSEGV`.
//! - `vdso` turns the clock reads that would bypass the kernel into system calls.
//!
//! The handlers are installed once for the process, and each simulated thread enables its traps.

#[cfg_attr(target_arch = "aarch64", path = "aarch64.rs")]
#[cfg_attr(target_arch = "x86_64", path = "x86_64.rs")]
mod cpu;
mod seccomp;
mod vdso;

pub(super) use cpu::{return_to, thread_pointer};

use super::entry::system_call;
use super::threads::{InKernel, SELECTOR, current};
use super::{fibers, steps};
use crate::os::raw::{self, PR_SET_SYSCALL_USER_DISPATCH};
use libc::{c_int, c_void, siginfo_t, ucontext_t};
use std::io;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};

/// The `si_code` of a call that Syscall User Dispatch has caught.
const SYS_USER_DISPATCH: c_int = 2;
/// The length of glibc's signal trampoline, up to and including the address after its `syscall`.
const TRAMPOLINE_LEN: usize = 10;
/// Room for the largest signal frame, which has the registers of AMX, and for unoptimized handlers.
const SIGNAL_STACK_LEN: usize = 128 << 10;

/// Whether traps are enabled for the current simulation.
static ENABLED: AtomicBool = AtomicBool::new(false);
static INSTALLED: OnceLock<Installed> = OnceLock::new();

/// The results of installing the handlers.
struct Installed {
    /// The address of the code that returns from signal handlers. Its call must never trap.
    trampoline: usize,
    /// The action for `SIGSEGV` before ours: usually std's, which reports stack overflows.
    previous: libc::sigaction,
    /// Whether the vDSO has stopped reading the counter.
    vdso_patched: bool,
}

/// Returns whether this host can trap system calls.
pub(super) fn are_available() -> bool {
    raw::has_user_dispatch() || raw::has_seccomp()
}

/// Describes the clocks that stay real on this host, although system calls are trapped.
pub(super) fn clock_gap() -> Option<&'static str> {
    let redirects_vdso = match INSTALLED.get() {
        Some(installed) => installed.vdso_patched,
        None => vdso::can_patch(),
    };
    if !redirects_vdso {
        return Some(
            "the CPU's counter and rustix's clocks: redirecting them needs write access to \
             /proc/self/mem",
        );
    }

    let mut mode: c_int = 0;
    // SAFETY: the call writes one integer, to a local.
    let is_missing = unsafe { libc::prctl(libc::PR_GET_TSC, &raw mut mode) } != 0;
    is_missing.then_some("the CPU's counter, as in quanta: on arm64, trapping it needs Linux 6.12")
}

/// Returns whether the current simulation uses traps.
pub(super) fn are_enabled() -> bool {
    ENABLED.load(Ordering::Relaxed)
}

/// Enables or disables traps for the next simulation. They stay off if the host lacks them.
pub(super) fn prepare(wanted: bool) {
    let enabled = wanted && are_available();
    if enabled {
        INSTALLED.get_or_init(install_handlers);
    }
    ENABLED.store(enabled, Ordering::Relaxed);
}

/// Installs both signal handlers, and redirects the vDSO.
fn install_handlers() -> Installed {
    // SAFETY: both signals are synchronous, and the handlers pass on what is not theirs.
    unsafe {
        // `SA_NODEFER`, because a thread can block in this handler forever, or trap again from
        // one of its own signal handlers.
        raw::install(libc::SIGSYS, on_syscall, libc::SA_NODEFER);
        // Installing returns the previous action. So a second call returns our own, to which glibc
        // has added the address of its trampoline.
        let ours = raw::install(libc::SIGSYS, on_syscall, libc::SA_NODEFER);

        Installed {
            trampoline: ours.sa_restorer.map_or(0, |restorer| restorer as usize),
            previous: raw::install(libc::SIGSEGV, on_fault, libc::SA_ONSTACK),
            vdso_patched: vdso::patch().is_ok(),
        }
    }
}

/// Enables traps on this thread. New threads do not inherit Syscall User Dispatch, but they do
/// inherit the seccomp filter, so `is_first` must be `true` only for a thread whose creator has no
/// filter.
pub(super) fn enable_on_this_thread(is_first: bool) -> io::Result<()> {
    use_signal_stack();
    let Some(installed) = INSTALLED.get() else { return Ok(()) };
    if !are_enabled() {
        return Ok(());
    }

    let own = SELECTOR.with(|selector| selector.as_ptr().cast_const());
    let selector = if fibers::are_on() { fibers::selector() } else { own } as usize;
    let start = installed.trampoline;

    // SAFETY: the selector lives as long as this thread, and is always 0 or 1. The handlers for
    // both kinds of traps are installed.
    let result = unsafe {
        // An unpatched vDSO computes the real time from the counter, which must then stay real.
        if installed.vdso_patched {
            let tsc = [libc::PR_SET_TSC as usize, libc::PR_TSC_SIGSEGV as usize, 0, 0, 0, 0];
            raw::syscall(libc::SYS_prctl, tsc);
        }
        if raw::has_user_dispatch() {
            let dispatch = [PR_SET_SYSCALL_USER_DISPATCH, 1, start, TRAMPOLINE_LEN, selector, 0];
            raw::syscall(libc::SYS_prctl, dispatch)
        } else if is_first {
            seccomp::install()
        } else {
            0
        }
    };

    if result < 0 { Err(io::Error::from_raw_os_error(-result as i32)) } else { Ok(()) }
}

/// Gives this thread a stack for `SIGSEGV`, on which std can report a stack overflow. The alternate
/// stacks that the code under test installs are only simulated.
fn use_signal_stack() {
    static STACK: [AtomicU8; SIGNAL_STACK_LEN] = [const { AtomicU8::new(0) }; SIGNAL_STACK_LEN];
    let stack = [STACK.as_ptr() as usize, 0, SIGNAL_STACK_LEN];

    // SAFETY: the array is a `stack_t`. All simulated threads can share that memory, because one
    // runs at a time, and none is switched while it handles that signal.
    unsafe { raw::syscall(libc::SYS_sigaltstack, [stack.as_ptr() as usize, 0, 0, 0, 0, 0]) };
}

/// Handles `SIGSYS`: simulates a call of the code under test, or forwards one of the harness.
///
/// # Safety
/// Only the real kernel may call it.
unsafe extern "C" fn on_syscall(_: c_int, info: *mut siginfo_t, context: *mut c_void) {
    // SAFETY: the real kernel passes both for the duration of the handler. `info` is copied first,
    // because the C library's `ucontext_t` is larger than Linux's, and overlaps it.
    let info = unsafe { *info };
    // SAFETY: the context is valid during the handler, and the original `info` is not read again.
    let context = unsafe { &mut *context.cast::<ucontext_t>() };

    // This is `None` if the thread's calls are real at the moment. Real calls trap only under
    // seccomp, or while a fiber starts or ends.
    let inside = InKernel::enter();
    if info.si_code != SYS_USER_DISPATCH && !seccomp::has_raised(&info) {
        // Another seccomp filter has refused a call, which is fatal by default.
        std::process::abort()
    }

    let (number, arguments) = cpu::call(context);
    let Some(inside) = inside else {
        if fibers::are_on() {
            // SAFETY: this thread was about to make this very call on Linux.
            let result = unsafe { fibers::intercept(context, number, arguments) };
            return cpu::set_result(context, result);
        }
        // SAFETY: as above.
        return unsafe { seccomp::forward(context) };
    };

    steps::enter_trap();
    // SAFETY: as above.
    cpu::set_result(context, unsafe { system_call(inside, number, arguments) });
    steps::leave_trap(context);
}

/// Handles `SIGSEGV`, which a read of the CPU's counter raises on simulated threads.
///
/// # Safety
/// Only the real kernel may call it.
unsafe extern "C" fn on_fault(signal: c_int, info: *mut siginfo_t, context: *mut c_void) {
    let inside = InKernel::enter();
    // SAFETY: the real kernel passes `info` for the duration of the handler.
    let code = unsafe { (*info).si_code };
    // SAFETY: the context is valid for as long, and `info`, which it overlaps, is not read again.
    let state = unsafe { &mut *context.cast::<ucontext_t>() };

    // Inside the kernel, only the dynamic linker's statistics read the counter.
    let ticks = || inside.as_ref().map_or(0, |inside| inside.lock().kernel.read_tsc(current()));
    // SAFETY: with `SI_KERNEL`, the instruction was either fetched, or follows a system call.
    if code == libc::SI_KERNEL && unsafe { cpu::emulate_counter(state, ticks) } {
        return;
    }

    // This is a real crash. The thread's calls stay real from here on, so that it can be reported.
    std::mem::forget(inside);
    if code == libc::SI_KERNEL {
        // Perhaps the stack had no room for a trap's frame. The thread must not go on as if that
        // call had returned.
        // SAFETY: the default action runs no code.
        unsafe { libc::signal(signal, libc::SIG_DFL) };
        raw::signal_thread(raw::thread_id(), signal);
    } else if let Some(installed) = INSTALLED.get() {
        // The fault happens again when this returns, and the previous action then handles it.
        // SAFETY: this restores an action that was in force before.
        unsafe { libc::sigaction(signal, &raw const installed.previous, std::ptr::null_mut()) };
    }
}
