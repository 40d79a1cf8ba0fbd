//! Preempts a closure's thread at the [breakpoints](super::stubs) in the executable's code.
//!
//! The rules of [stepping](super) hold here too: no thread stops in a library, or after the harness
//! has taken a lock. The handler's own code can have breakpoints, and passes them like any thread
//! that is not simulated.
//!
//! A *site* is an atomic instruction with a breakpoint (see [`code`](crate::os::code)), and its
//! *stub* is a copy of it that can run instead. A *hit* is a thread's arrival at a site. It is
//! *idle* if the thread may not stop there. Each hit costs a signal, so a machine's schedule has a
//! *budget* for its breakpoints, and they are removed once all budgets are spent.

use super::{OWN_CODE, spins, stubs};
use crate::host::threads::{InKernel, Locked, current};
use crate::host::traps;
use crate::id::Id;
use crate::machine::Preemption;
use crate::os::code::{Binary, Code, Mapped, Owner};
use crate::os::memory::CheckedMemory;
use crate::os::raw;
use crate::scheduler::{Pause, SPIN_PAUSES};
use libc::{REG_RIP, c_int, c_void, siginfo_t, ucontext_t};
use std::cell::Cell;
use std::mem::ManuallyDrop;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

/// The number of idle hits after which a case's breakpoints are removed. All machines share the
/// code, so even those without a budget hit the breakpoints, and slow the run down.
const MAX_IDLE_HITS: u32 = 30_000;

/// The executable's code, unless the host allows no breakpoints in it.
static CODE: OnceLock<Option<Mutex<Code>>> = OnceLock::new();
/// The action for `SIGILL` from before `on_invalid` was installed.
static PREVIOUS: OnceLock<libc::sigaction> = OnceLock::new();
static IS_ARMED: AtomicBool = AtomicBool::new(false);
static IDLE_HITS: AtomicU32 = AtomicU32::new(0);

/// A preemption that is due after the instruction of a stub.
struct Pending {
    /// The address of the stub's breakpoint.
    trap: usize,
    /// The address of the instruction after the site.
    next: u64,
    preemption: Preemption,
}

thread_local! {
    // As in `threads`, none of these has a destructor.
    /// Whether `on_invalid` is running, whose own hits must only be passed through.
    static IS_HANDLING: Cell<bool> = const { Cell::new(false) };
    /// Whether the harness may have taken a lock since the last system call.
    static IS_QUIET: Cell<bool> = const { Cell::new(false) };
    static PENDING: Cell<Option<ManuallyDrop<Pending>>> = const { Cell::new(None) };
}

/// Keeps this thread from stopping at breakpoints, until its next system call.
#[inline]
pub(super) fn be_quiet() {
    IS_QUIET.set(true);
}

/// Sets or removes the breakpoints, as the schedules require. This thread has just made a call.
#[inline]
pub(super) fn update(simulation: &mut Locked) {
    IS_QUIET.set(false);
    let machine = simulation.machine();
    if IS_ARMED.load(Relaxed) {
        // Each call costs one unit, except the harness's own, which differ in a run from a
        // snapshot.
        charge(simulation, u32::from(machine != Id::TEST));
    } else if simulation.kernel.machines[machine.0].schedule.breakpoints.is_some()
        && simulation.kernel.wants_breakpoints(current())
    {
        arm(simulation);
    }
}

/// Sets the breakpoints. If the executable cannot be patched, notes that its machine has code that
/// was not watched.
fn arm(simulation: &mut Locked) {
    let may_arm = traps::are_enabled() && OWN_CODE.get().is_some_and(Option::is_some);
    if may_arm && CODE.get_or_init(load).is_some() {
        IDLE_HITS.store(0, Relaxed);
        IS_ARMED.store(true, Relaxed);
        stubs::set_armed(true);
    } else {
        let machine = simulation.machine();
        simulation.kernel.machines[machine.0].watched.has_opaque_code |= may_arm;
    }
}

/// Removes the breakpoints. No simulated thread may be running, except the caller.
pub(in crate::host) fn disarm() {
    if IS_ARMED.swap(false, Relaxed) {
        stubs::set_armed(false);
    }
}

/// Deducts `cost` from each machine's budget, and removes the breakpoints once all budgets are
/// spent.
fn charge(simulation: &mut Locked, cost: u32) {
    let mut is_needed = false;
    for machine in &mut simulation.kernel.machines {
        if machine.live_breakpoints().is_some() {
            machine.watched.spent = machine.watched.spent.saturating_add(cost);
            is_needed |= machine.live_breakpoints().is_some();
        }
    }
    if !is_needed {
        disarm();
    }
}

/// Deducts a hit from the budgets of the other machines. They share the breakpoints, so one
/// without work would otherwise keep them set, and the others would pay for a signal at each.
fn charge_others(simulation: &mut Locked) {
    let own = simulation.machine();
    for (index, machine) in simulation.kernel.machines.iter_mut().enumerate() {
        if index != own.0 && machine.live_breakpoints().is_some() {
            machine.watched.spent += 1;
        }
    }
}

/// Finds the executable's sites, and prepares their stubs and their handler.
fn load() -> Option<Mutex<Code>> {
    let binary = Binary::open(&std::fs::File::open("/proc/self/exe").ok()?, Owner::Harness)?;
    let addresses = OWN_CODE.get()?.clone()?;
    let part = Mapped::with_bias(Arc::new(binary), addresses.clone(), super::bias()?);

    // SAFETY: only our breakpoints and the invalid instructions of the code under test raise the
    // signal. `SA_NODEFER`, because the handler can hit breakpoints too.
    PREVIOUS.get_or_init(|| unsafe { raw::install(libc::SIGILL, on_invalid, libc::SA_NODEFER) });
    // SAFETY: `CODE` calls this once, and no breakpoint is set before that has returned.
    let is_filled = unsafe { stubs::fill(addresses, part.sites()) };
    is_filled.then(|| Mutex::new(Code::new(vec![part])))
}

/// Handles `SIGILL`. Until it has set `IS_HANDLING`, it must use no atomic, which could be a site.
///
/// # Safety
/// Only the real kernel may call it.
unsafe extern "C" fn on_invalid(_: c_int, _: *mut siginfo_t, context: *mut c_void) {
    // SAFETY: the real kernel passes the context for the duration of the handler.
    let context = unsafe { &mut *context.cast::<ucontext_t>() };
    let address = context.uc_mcontext.gregs[REG_RIP as usize] as usize;
    let stub = stubs::stub_for(address);

    // A thread whose calls are real is never preempted, and only runs the stub.
    let inside = (!IS_HANDLING.get()).then(InKernel::enter).flatten();
    let Some(inside) = inside else {
        return match stub {
            Some(stub) => jump(context, stub),
            None => pass_on(),
        };
    };

    IS_HANDLING.set(true);
    let errno = raw::errno();
    match (stub, PENDING.take().map(ManuallyDrop::into_inner)) {
        // The thread stands before a site.
        (Some(stub), _) => {
            let next = before_site(inside.lock(), context);
            jump(context, next.unwrap_or(stub));
        }
        // The thread has run a site's instruction, and must now be preempted.
        (None, Some(Pending { trap, next, preemption })) if trap == address => {
            jump(context, next as usize);
            let mut simulation = inside.lock();
            let logged = simulation.kernel.log.len();
            simulation.kernel.stop_at_site(current(), preemption);
            drop(super::give_way(simulation, logged));
        }
        (None, _) => pass_on(),
    }
    raw::set_errno(errno);
    drop(inside);
    IS_HANDLING.set(false);
}

fn jump(context: &mut ucontext_t, address: usize) {
    context.uc_mcontext.gregs[REG_RIP as usize] = address as i64;
}

/// Restores the previous action for `SIGILL`. An invalid instruction of the code under test then
/// has its usual effect when the thread executes it again.
fn pass_on() {
    let previous = PREVIOUS.get().map_or(std::ptr::null(), std::ptr::from_ref);
    let _inside = InKernel::enter();
    // SAFETY: this restores the action that the process had, or only queries without one.
    unsafe { libc::sigaction(libc::SIGILL, previous, std::ptr::null_mut()) };
}

/// Preempts this thread before its site, if that is due. Returns the address of a special stub if
/// the thread must also stop after the instruction, or `None` if it continues through the site's
/// usual stub.
fn before_site(mut simulation: Locked, context: &ucontext_t) -> Option<usize> {
    // A check for spinning begins at a moment of real time, so it must never outlast a hit.
    spins::forget();

    let registers = std::array::from_fn(|index| context.uc_mcontext.gregs[index] as u64);
    let thread = &simulation.kernel.scheduler.threads[current()];
    let may_stop = !IS_QUIET.get()
        && !thread.shielded
        && simulation.kernel.machines[thread.machine.0].live_breakpoints().is_some();

    let mut code = CODE.get()?.as_ref()?.lock().unwrap_or_else(PoisonError::into_inner);
    let site = code.site_at(registers[REG_RIP as usize])?;
    if may_stop && site.is_pause() {
        drop(code);
        match simulation.kernel.count_pause(current()) {
            Pause::GoesOn => {}
            Pause::Sleeps(time) => {
                simulation.kernel.set_aside(current(), time);
                drop(spins::switch(simulation));
            }
            // A long delay loop uses up the budget, and then runs at full speed.
            Pause::Spins => charge(&mut simulation, SPIN_PAUSES),
        }
        return None;
    }
    let hit = may_stop.then(|| code.hit(&site, &registers, &CheckedMemory)).flatten();
    drop(code);

    // A traced run has more idle hits, in the harness's code. If those cost budget, tracing would
    // change the run. So idle hits are free up to `MAX_IDLE_HITS`, after which they exhaust every
    // budget.
    if hit.is_none() {
        let is_too_slow = IDLE_HITS.fetch_add(1, Relaxed) >= MAX_IDLE_HITS;
        charge(&mut simulation, if is_too_slow { u32::MAX } else { 0 });
        return None;
    }

    simulation.kernel.reach_site(current(), hit);
    charge_others(&mut simulation);
    loop {
        let logged = simulation.kernel.log.len();
        if !simulation.kernel.preempt_before_site(current()) {
            break;
        }
        simulation = super::give_way(simulation, logged);
    }

    let preemption = simulation.kernel.pass_site(current())?;
    // SAFETY: this thread is the running one, and the handler returns to the stub.
    let stub = unsafe { stubs::stop_after(&site) };
    let pending = Pending { trap: stub.breakpoint, next: site.end(), preemption };
    PENDING.set(Some(ManuallyDrop::new(pending)));
    Some(stub.start)
}
