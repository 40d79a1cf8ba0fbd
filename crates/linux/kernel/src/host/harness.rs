//! The functions with which the harness starts machines, waits, and reads the simulation's state.
//!
//! The *harness* is Tribunal's own code that drives a test. It runs on simulated
//! [threads](super::threads), and enters the simulated kernel directly, without a system call.
//! Times are in nanoseconds since the simulation started.

use super::simulation::{Reason, halt};
use super::threads::{InKernel, Locked, SPAWN_ON, THREAD_HOOK, current, with_kernel};
use crate::id::Id;
use crate::os::lists;
use crate::os::statics::{self, ImageId, StaticUse};
use crate::scheduler::Channel;
use crate::state::Kernel;

/// Returns the nanoseconds since the simulation started, or 0 outside a simulation.
pub fn now() -> u64 {
    InKernel::enter().map_or(0, |inside| inside.lock().kernel.now)
}

/// Returns the machine of the calling thread, or `None` outside a simulation.
pub fn here() -> Option<Id> {
    InKernel::enter().map(|inside| inside.lock().machine())
}

/// Returns an empty list that can grow with every message of a run at little cost. Its memory is
/// outside the heap of the code under test.
pub fn long_list<T>() -> Vec<T> {
    // The simulated `madvise` would not pass the request for huge pages on.
    let _inside = InKernel::enter();
    lists::long_list()
}

/// Runs harness code on a thread of the code under test. The system calls that `action` makes take
/// no virtual time, and are never preempted.
pub fn uninterrupted<T>(action: impl FnOnce() -> T) -> T {
    // Returns the previous setting, or `None` outside a simulation.
    let shield = |shielded| {
        let inside = InKernel::enter()?;
        let mut simulation = inside.lock();
        Some(std::mem::replace(
            &mut simulation.kernel.scheduler.threads[current()].shielded,
            shielded,
        ))
    };
    let before = shield(true);
    let result = action();
    if let Some(before) = before {
        shield(before);
    }
    result
}

/// Returns what this run has done with the statics that both the test and its nodes can use.
pub fn static_uses() -> Vec<StaticUse> {
    // SAFETY: this is the only simulated thread that runs.
    with_kernel(|_| unsafe { statics::uses() })
}

/// Sets a function that runs first on each simulated thread. Only the first call has an effect.
pub fn on_thread_start(hook: fn()) {
    THREAD_HOOK.get_or_init(|| hook);
}

/// Blocks this thread until [`now`] reaches `time`.
pub fn sleep_until(time: u64) {
    let Some(inside) = InKernel::enter() else { return };
    let simulation = inside.lock();
    if simulation.kernel.now < time {
        drop(simulation.wait(&[], Some(time)));
    }
}

/// Passes the simulation to the handler of
/// [`simulate_with_snapshots`](crate::simulate_with_snapshots), if snapshots are enabled. This does
/// not change the run.
pub fn offer_snapshot() {
    let Some(inside) = InKernel::enter() else { return };
    let simulation = inside.lock();
    if simulation.kernel.config.snapshots {
        drop(simulation.offer_snapshot());
    }
}

/// Starts a thread on a machine, and restores the machine's power. It has the test's statics.
///
/// # Panics
/// If the calling thread is not part of a simulation.
pub fn start(machine: Id, main: impl FnOnce() + Send + 'static) {
    start_with(machine, std::thread::Builder::new(), main);
}

/// Starts a thread as [`start`] does, with the settings of `thread`, such as a name.
///
/// # Panics
/// If the calling thread is not part of a simulation.
pub fn start_with(machine: Id, thread: std::thread::Builder, main: impl FnOnce() + Send + 'static) {
    spawn(machine, ImageId::TEST, thread, main);
}

/// Starts a thread as [`start`] does, as the first of a process that has its own statics. See
/// [`separate_statics`](crate::separate_statics).
///
/// # Panics
/// If the calling thread is not part of a simulation.
pub fn start_process(machine: Id, main: impl FnOnce() + Send + 'static) {
    let image = with_kernel(|_| statics::create()).unwrap_or_else(|why| {
        let _inside = InKernel::enter();
        halt(Locked::new(), Reason::Refused(why))
    });

    spawn(machine, image, std::thread::Builder::new(), move || {
        for constructor in with_kernel(|_| statics::constructors()) {
            // SAFETY: the statics are as they were before the dynamic linker called this function.
            // It gets an empty list of arguments, and the environment.
            unsafe { constructor(0, [std::ptr::null()].as_ptr(), environ) };
        }
        main();
    });
}

unsafe extern "C" {
    static mut environ: *const *mut libc::c_char;
}

fn spawn(
    machine: Id,
    image: ImageId,
    thread: std::thread::Builder,
    main: impl FnOnce() + Send + 'static,
) {
    with_kernel(|kernel| kernel.boot(machine));
    SPAWN_ON.set(Some((machine, image)));
    drop(thread.spawn(main).expect("a failure has ended the simulation"));
}

/// Waits for a process to exit. Returns its machine, and its status if that is known. Returns
/// `None` once [`now`] has reached the deadline.
pub fn exited(deadline: Option<u64>) -> Option<(Id, Option<i32>)> {
    wait_for(Channel::Exit, |_| deadline, |kernel| kernel.exits.pop_front())
}

/// Waits until a thread stops at a trigger, and returns the number in the trigger's `Action::Stop`.
/// Stopped threads resume when a later call finds no more stops to report. Returns `None` once
/// [`now`] has reached the deadline, or after an [`interrupt`](crate::control::interrupt).
pub fn next_stop(deadline: impl Into<Option<u64>>) -> Option<usize> {
    InKernel::enter()?.lock().kernel.triggers.deadline = deadline.into();
    let wakeup = wait_for(Channel::Stop, |kernel| kernel.triggers.deadline, poll_stop)?;
    match wakeup {
        Wakeup::Stop(number) => Some(number),
        Wakeup::Interrupted => None,
    }
}

/// Why [`next_stop`] returns before its deadline.
enum Wakeup {
    Stop(usize),
    Interrupted,
}

/// Takes the next stop. If none is left, resumes the stopped threads and looks for an interrupt.
fn poll_stop(kernel: &mut Kernel) -> Option<Wakeup> {
    if let Some(number) = kernel.triggers.stops.pop_front() {
        return Some(Wakeup::Stop(number));
    }
    kernel.wake_all(Channel::Resume);
    std::mem::take(&mut kernel.triggers.is_interrupted).then_some(Wakeup::Interrupted)
}

/// Waits on a channel until `poll` has a result. Returns `None` at the deadline, or outside a
/// simulation. The deadline is read anew each time, because a snapshot's handler can move it.
fn wait_for<T>(
    channel: Channel,
    deadline: impl Fn(&Kernel) -> Option<u64>,
    poll: impl Fn(&mut Kernel) -> Option<T>,
) -> Option<T> {
    let inside = InKernel::enter()?;
    let mut simulation = inside.lock();
    loop {
        let result = poll(&mut simulation.kernel);
        let deadline = deadline(&simulation.kernel);
        if result.is_some() || deadline.is_some_and(|deadline| simulation.kernel.now >= deadline) {
            return result;
        }
        simulation = simulation.wait(&[channel], deadline);
    }
}
