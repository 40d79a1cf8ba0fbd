//! Frees a closure's thread that spins on a lock whose owner has stopped between instructions.
//!
//! While a stopped thread waits for its turn, the running one is interrupted now and then, and
//! [checked](crate::os::spins). If it spins, it sleeps, so that the owner can run.

use super::{MODE, Mode, is_own_code, set_trap_flag};
use crate::host::threads::{InKernel, Locked, RUNNING, current};
use crate::os::memory::{CheckedMemory, RealMemory};
use crate::os::raw;
use crate::os::spins::{Check, Finding, LONGEST_LAP, Stepped};
use crate::os::x86::{self, RIP, Registers};
use libc::{REG_EFL, c_int, c_void, siginfo_t, ucontext_t};
use node::mix;
use std::cell::Cell;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// The real time between two interrupts. A check can take up to half of this interval.
pub(in crate::host) const SPIN_CHECK_INTERVAL: Duration = Duration::from_millis(40);
/// The virtual time for which a spinning thread sleeps, in nanoseconds.
const SLEEP: u64 = 1_000_000;

/// The number of threads that have stopped between instructions, and wait for their turn.
static STOPPED: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    static IS_CHECKED: Cell<bool> = const { Cell::new(false) };
    static CHECK: Cell<Check> = const { Cell::new(Check::new(LONGEST_LAP)) };
}

fn signal() -> c_int {
    libc::SIGRTMAX() - 2
}

pub(super) fn prepare() {
    // SAFETY: only `check_for_spinning` sends the signal, and the handler takes no lock and does
    // not allocate.
    unsafe { raw::install(signal(), on_interrupt, libc::SA_RESTART) };
}

/// Forgets the stopped threads of an earlier simulation.
pub(super) fn reset() {
    STOPPED.store(0, Relaxed);
}

/// Lets other threads run while this one is stopped between instructions.
pub(super) fn switch(simulation: Locked) -> Locked {
    x86::prepare();
    STOPPED.fetch_add(1, Relaxed);
    let simulation = simulation.switch();
    STOPPED.fetch_sub(1, Relaxed);
    simulation
}

/// Interrupts the running thread, if it may be waiting for a stopped one. The thread that watches
/// the simulation calls this.
pub(in crate::host) fn check_for_spinning() {
    if STOPPED.load(Relaxed) > 0 {
        raw::signal_thread(RUNNING.load(Relaxed), signal());
    }
}

/// Ends this thread's check, because it has made a call.
pub(super) fn forget() {
    IS_CHECKED.set(false);
}

/// Begins a check, unless the thread is in the simulated kernel, is already being checked, or is
/// being stepped through a stretch, whose length is limited anyway.
///
/// # Safety
/// Only the real kernel may call it.
unsafe extern "C" fn on_interrupt(_: c_int, _: *mut siginfo_t, context: *mut c_void) {
    // SAFETY: the real kernel passes the context for the duration of the handler.
    let context = unsafe { &mut *context.cast::<ucontext_t>() };
    let is_checked = context.uc_mcontext.gregs[REG_EFL as usize] & super::TRAP_FLAG != 0;

    if InKernel::enter().is_some() && MODE.get() != Mode::Stepped && !is_checked {
        CHECK.set(Check::new(LONGEST_LAP));
        IS_CHECKED.set(true);
        set_trap_flag(context, true);
    }
}

/// Follows one instruction of a check. Returns whether the check goes on.
pub(super) fn step(inside: &InKernel, context: &ucontext_t) -> bool {
    if !IS_CHECKED.get() {
        return false;
    }

    let mut check = CHECK.get();
    let finding = check.observe(context);
    CHECK.set(check);
    IS_CHECKED.set(finding.is_none());

    if finding == Some(Finding::Spins) {
        let mut simulation = inside.lock();
        simulation.kernel.set_aside(current(), SLEEP);
        drop(switch(simulation));
    }
    finding.is_none()
}

impl Stepped for ucontext_t {
    fn registers(&self) -> Registers {
        std::array::from_fn(|index| self.uc_mcontext.gregs[index] as u64)
    }

    fn memory(&self) -> &dyn RealMemory {
        &CheckedMemory
    }

    fn thread_pointer(&self) -> u64 {
        // SAFETY: the call has no preconditions. In glibc, its result is the base of `fs`.
        unsafe { libc::pthread_self() }
    }

    fn vectors(&self) -> u64 {
        // SAFETY: the pointer is null, or to a part of the signal's frame, which outlives `self`.
        let state = unsafe { self.uc_mcontext.fpregs.as_ref() };
        let words = state.iter().flat_map(|state| &state._xmm).flat_map(|vector| vector.element);
        words.map(u64::from).fold(0, mix)
    }

    fn may_stop(&self) -> bool {
        is_own_code(self.registers()[RIP])
    }
}
