//! The controls of the scheduler: where threads are preempted, and whether any can run.

use crate::host::with_kernel;
use crate::id::Id;
use crate::machine::{Preemption, Schedule};
use crate::os::symbols::Symbols;
use crate::scheduler::DeadlockWatch;
use crate::syscall;
use std::collections::BTreeMap;

/// Sets where a machine's threads are preempted.
pub fn set_schedule(machine: Id, schedule: Schedule) {
    with_kernel(|kernel| kernel.machines[machine.0].schedule = schedule);
}

/// Turns on [`Config::exact_sleeps`](crate::Config::exact_sleeps) and
/// [`Config::blocking_aio`](crate::Config::blocking_aio) for the rest of the simulation.
pub fn use_old_timing() {
    with_kernel(|kernel| {
        kernel.config.exact_sleeps = true;
        kernel.config.blocking_aio = true;
    });
}

/// Ends a machine's preemptions. Returns whether it had a schedule.
pub fn clear_schedule(machine: Id) -> bool {
    with_kernel(|kernel| std::mem::take(&mut kernel.machines[machine.0].schedule))
        != Schedule::default()
}

/// Returns the preemptions so far. A [`Schedule`] that lists them gives the same run.
pub fn preemptions() -> Vec<(Id, Preemption)> {
    with_kernel(|kernel| kernel.scheduler.preempted.clone())
}

/// Returns the name of the system call of each of the [`preemptions`]. A thread's start has none.
pub fn preempted_calls() -> Vec<Option<String>> {
    with_kernel(|kernel| {
        kernel.scheduler.preempted_calls.iter().map(|number| number.map(syscall::name)).collect()
    })
}

/// Names the code at the last few [`preemptions`] that are between two instructions, by index.
/// This needs [`Config::backtraces`](crate::Config::backtraces).
pub fn preempted_places() -> BTreeMap<usize, String> {
    /// Each takes about 0.1 s, and a story shows no more.
    const MAX_PLACES: usize = 6;
    with_kernel(|kernel| {
        let mut symbols = Symbols::default();
        let project = kernel.fs.host_path("".as_ref());
        let stacks = kernel.scheduler.preempted_stacks.iter().rev().take(MAX_PLACES);
        let mut places = BTreeMap::from_iter(
            stacks.filter_map(|(index, stack)| Some((*index, symbols.describe(stack, &project)?))),
        );
        places.extend(crate::host::stop_places(&project, MAX_PLACES));
        places
    })
}

/// Returns whether all of a machine's threads wait for an event, and not just for time to pass.
pub fn is_idle(machine: Id) -> bool {
    with_kernel(|kernel| {
        let waiters = &kernel.scheduler.waiters;
        let workers = kernel.programs.workers.busy.keys().copied();
        let workers = workers.filter(|id| kernel.scheduler.threads[*id].machine == machine);
        let mut threads = kernel.threads_on(machine).chain(workers);
        threads.all(|thread| waiters.iter().any(|(_, waiter)| *waiter == thread))
    })
}

/// Makes the next deadlock an [`interrupt`](super::interrupt), instead of the simulation's end.
pub fn watch_for_deadlock() {
    with_kernel(|kernel| kernel.scheduler.deadlock = DeadlockWatch::Watching);
}

/// Returns whether there has been a deadlock since [`watch_for_deadlock`].
pub fn has_deadlocked() -> bool {
    with_kernel(|kernel| kernel.scheduler.deadlock == DeadlockWatch::Seen)
}
