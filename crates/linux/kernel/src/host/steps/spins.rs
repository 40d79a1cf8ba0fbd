//! Detects a closure's thread that spins on a lock whose owner has stopped between instructions.
//!
//! While a stopped thread waits for its turn, the running one is interrupted now and then. That
//! thread is single-stepped, and it spins if its registers go through the same values lap after
//! lap. It then sleeps, so that the owner can run. Such a loop changes nothing, so the run does not
//! depend on where the interrupt has found it.

use super::{MODE, Mode, is_own_code, set_trap_flag};
use crate::host::threads::{InKernel, Locked, RUNNING, current};
use crate::os::raw;
use libc::{REG_EFL, REG_RIP, c_int, c_void, siginfo_t, ucontext_t};
use node::mix;
use std::cell::Cell;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// The real time between two interrupts. A check costs up to a fifth of that.
pub(in crate::host) const SPIN_CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// The length of the longest lap that is recognized, in instructions.
const LONGEST_LAP: u32 = 1000;
/// The equal laps, and the instructions in them, that prove a spin. A loop that counts in memory
/// changes its flags within those.
const MIN_LAPS: u32 = 3;
const MIN_STEPS: u32 = 500;
/// The virtual time for which a spinning thread sleeps, in nanoseconds.
const SLEEP: u64 = 1_000_000;

/// A check in progress. The thread may be in `malloc`, so it keeps hashes instead of lists.
#[derive(Clone, Copy, Default)]
struct Check {
    /// The registers with which each lap begins.
    start: Option<u64>,
    first_lap: Option<u64>,
    current_lap: u64,
    laps: u32,
    steps: u32,
}

/// The number of threads that have stopped between instructions, and wait for their turn.
static STOPPED: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    static CHECK: Cell<Option<Check>> = const { Cell::new(None) };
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
    // `LocalKey::set` would copy a whole `Check`, at every system call.
    CHECK.with(|check| check.set(None));
}

/// Begins a check, unless the thread is in the kernel or in a stretch, which has a limit.
///
/// # Safety
/// Only the real kernel may call it.
unsafe extern "C" fn on_interrupt(_: c_int, _: *mut siginfo_t, context: *mut c_void) {
    // SAFETY: the real kernel passes the context for the duration of the handler.
    let context = unsafe { &mut *context.cast::<ucontext_t>() };
    let is_checked = context.uc_mcontext.gregs[REG_EFL as usize] & super::TRAP_FLAG != 0;

    if InKernel::enter().is_some() && MODE.get() != Mode::Stepped && !is_checked {
        CHECK.set(Some(Check::default()));
        set_trap_flag(context, true);
    }
}

/// Follows one instruction of a check. Returns whether the check goes on.
pub(super) fn step(inside: &InKernel, context: &ucontext_t) -> bool {
    let Some(check) = CHECK.take().and_then(|check| check.after(hash(context))) else {
        return false;
    };

    let is_spinning = check.laps >= MIN_LAPS && check.steps >= MIN_STEPS;
    if is_spinning && is_own_code(context.uc_mcontext.gregs[REG_RIP as usize] as u64) {
        let mut simulation = inside.lock();
        simulation.kernel.set_aside(current(), SLEEP);
        drop(switch(simulation));
        return false;
    }

    CHECK.set(Some(check));
    check.steps < (MIN_LAPS + 1) * LONGEST_LAP
}

impl Check {
    /// Adds the registers after an instruction. Returns `None` if they rule out a spin.
    fn after(mut self, registers: u64) -> Option<Self> {
        if self.start == Some(registers) {
            let lap = std::mem::take(&mut self.current_lap);
            (*self.first_lap.get_or_insert(lap) == lap).then_some(())?;
            self.laps += 1;
        }

        self.start.get_or_insert(registers);
        self.current_lap = mix(self.current_lap, registers);
        self.steps += 1;
        (self.laps > 0 || self.steps <= LONGEST_LAP).then_some(self)
    }
}

/// Hashes the general registers, the instruction pointer, the flags and the SSE registers.
fn hash(context: &ucontext_t) -> u64 {
    let general = context.uc_mcontext.gregs[..=REG_EFL as usize].iter().map(|word| *word as u64);
    // SAFETY: the pointer is null, or to a part of the signal's frame, which outlives the context.
    let vectors = unsafe { context.uc_mcontext.fpregs.as_ref() };
    let vectors = vectors.iter().flat_map(|state| &state._xmm).flat_map(|vector| vector.element);
    general.chain(vectors.map(u64::from)).fold(0, mix)
}
