//! Catches the instructions that bypass the C library on x86-64: `syscall` and `rdtsc`.

use super::entry::system_call;
use super::threads::{InKernel, SELECTOR, current};
use super::vdso;
use crate::os::raw::{self, PR_SET_SYSCALL_USER_DISPATCH};
use libc::{c_int, c_void, siginfo_t, ucontext_t};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

/// The `si_code` of a call that Syscall User Dispatch has caught.
const SYS_USER_DISPATCH: c_int = 2;
/// The length of glibc's signal trampoline, up to and including the address after its `syscall`.
const TRAMPOLINE_LEN: usize = 10;

/// Whether traps are enabled for the current simulation.
static ENABLED: AtomicBool = AtomicBool::new(false);
static INSTALLED: OnceLock<Installed> = OnceLock::new();

struct Installed {
    /// The address of the code that returns from signal handlers. Its call must never trap.
    trampoline: usize,
    /// The action for `SIGSEGV` before ours: usually std's, which reports stack overflows.
    previous: libc::sigaction,
    /// Whether the vDSO has stopped using `rdtsc`.
    vdso_patched: bool,
}

pub(super) fn are_enabled() -> bool {
    ENABLED.load(Ordering::Relaxed)
}

/// Enables or disables traps for the next simulation. They stay off if the host lacks them.
pub(super) fn prepare(wanted: bool) {
    let enabled = wanted && raw::has_user_dispatch();
    if enabled {
        // SAFETY: both signals are synchronous, and the handlers pass on what is not theirs.
        INSTALLED.get_or_init(|| unsafe {
            // `SA_NODEFER`, because a thread can block in this handler forever, or trap again from
            // one of its own signal handlers.
            raw::install(libc::SIGSYS, on_syscall, libc::SA_NODEFER);
            let ours = raw::install(libc::SIGSYS, on_syscall, libc::SA_NODEFER);
            Installed {
                trampoline: ours.sa_restorer.map_or(0, |restorer| restorer as usize),
                previous: raw::install(libc::SIGSEGV, on_fault, libc::SA_ONSTACK),
                vdso_patched: vdso::patch().is_ok(),
            }
        });
    }
    ENABLED.store(enabled, Ordering::Relaxed);
}

/// Enables traps on this thread. New threads do not inherit Syscall User Dispatch.
pub(super) fn enable_on_this_thread() {
    let Some(installed) = INSTALLED.get().filter(|_| are_enabled()) else { return };
    let selector = SELECTOR.with(|selector| selector.as_ptr()) as usize;
    let start = installed.trampoline;
    // SAFETY: the selector lives as long as this thread, and is always 0 or 1. The handlers for
    // both kinds of traps are installed.
    unsafe {
        let dispatch = [PR_SET_SYSCALL_USER_DISPATCH, 1, start, TRAMPOLINE_LEN, selector, 0];
        raw::syscall(libc::SYS_prctl, dispatch);
        if installed.vdso_patched {
            let tsc = [libc::PR_SET_TSC as usize, libc::PR_TSC_SIGSEGV as usize, 0, 0, 0, 0];
            raw::syscall(libc::SYS_prctl, tsc);
        }
    }
}

/// Handles `SIGSYS`.
///
/// # Safety
/// Only the real kernel may call it.
unsafe extern "C" fn on_syscall(_: c_int, info: *mut siginfo_t, context: *mut c_void) {
    // SAFETY: the real kernel passes both for the duration of the handler.
    let (code, context) = unsafe { ((*info).si_code, &mut *context.cast::<ucontext_t>()) };
    let Some(inside) = InKernel::enter().filter(|_| code == SYS_USER_DISPATCH) else {
        // A seccomp filter has refused a call, which is fatal by default.
        std::process::abort()
    };
    let registers = &mut context.uc_mcontext.gregs;
    let order =
        [libc::REG_RDI, libc::REG_RSI, libc::REG_RDX, libc::REG_R10, libc::REG_R8, libc::REG_R9];
    let arguments = order.map(|register| registers[register as usize] as usize);
    let rax = &mut registers[libc::REG_RAX as usize];
    // SAFETY: the program was about to make this very call on Linux.
    *rax = unsafe { system_call(inside, *rax, arguments) } as i64;
}

/// Handles `SIGSEGV`, which `rdtsc` and `rdtscp` raise on simulated threads.
///
/// # Safety
/// Only the real kernel may call it.
unsafe extern "C" fn on_fault(signal: c_int, info: *mut siginfo_t, context: *mut c_void) {
    let inside = InKernel::enter();
    // SAFETY: the real kernel passes both for the duration of the handler.
    let (code, state) = unsafe { ((*info).si_code, &mut *context.cast::<ucontext_t>()) };
    let registers = &mut state.uc_mcontext.gregs;
    let instruction = registers[libc::REG_RIP as usize] as *const u8;
    // SAFETY: a protection fault means that the instruction was fetched. `all` stops at the first
    // byte that differs, and each proper prefix of the two opcodes is an incomplete instruction.
    let is = |opcode: &[u8]| (0..opcode.len()).all(|i| unsafe { *instruction.add(i) } == opcode[i]);
    let opcodes: [&[u8]; 2] = [&[0x0f, 0x31], &[0x0f, 0x01, 0xf9]];
    if let Some(opcode) = opcodes.into_iter().find(|opcode| code == libc::SI_KERNEL && is(opcode)) {
        // Inside the kernel, only the dynamic linker's statistics read the counter.
        let ticks = inside.as_ref().map_or(0, |inside| inside.lock().kernel.read_tsc(current()));
        registers[libc::REG_RAX as usize] = (ticks & 0xffff_ffff) as i64;
        registers[libc::REG_RDX as usize] = (ticks >> 32) as i64;
        if opcode.len() == 3 {
            registers[libc::REG_RCX as usize] = 0;
        }
        registers[libc::REG_RIP as usize] += opcode.len() as i64;
        return;
    }
    // A real fault. It happens again when this returns, and the previous action then handles it.
    std::mem::forget(inside);
    if let Some(installed) = INSTALLED.get() {
        // SAFETY: this restores an action that was in force before.
        unsafe { libc::sigaction(signal, &raw const installed.previous, std::ptr::null_mut()) };
    }
}
