//! The controls of the scheduler: where threads are preempted, and whether any can run.

use crate::breakpoints::Survey;
use crate::host::with_kernel;
use crate::id::Id;
use crate::machine::{Preemption, Schedule};
use crate::os::symbols::Symbols;
use crate::scheduler::{self, DeadlockWatch};
use crate::syscall;
use std::collections::BTreeMap;

/// Sets where a machine's threads are preempted.
pub fn set_schedule(machine: Id, schedule: Schedule) {
    with_kernel(|kernel| kernel.machines[machine.0].schedule = schedule);
}

/// Ends a machine's preemptions. Returns whether it had a schedule.
pub fn clear_schedule(machine: Id) -> bool {
    with_kernel(|kernel| std::mem::take(&mut kernel.machines[machine.0].schedule))
        != Schedule::default()
}

/// Returns the number of system calls so far, which is a measure of the simulation's work.
pub fn system_calls() -> u64 {
    with_kernel(|kernel| {
        kernel.scheduler.threads.iter().map(|thread| u64::from(thread.calls)).sum()
    })
}

/// A preemption that has happened.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Preempted {
    /// The entry with which a [`Schedule`] reproduces this preemption.
    pub preemption: Preemption,
    /// The number of the thread's last system call.
    call: Option<i64>,
    /// The file or the socket of that call.
    pub target: Option<String>,
    /// The function and the line. Only the last few preemptions have these, and only with
    /// [`Config::backtraces`](crate::Config::backtraces).
    pub code: Option<String>,
}

impl Preempted {
    /// Returns the name of the thread's last system call, or `None` if the thread has just started.
    pub fn call(&self) -> Option<String> {
        self.call.map(syscall::name)
    }
}

/// Returns the preemptions so far. A [`Schedule`] that lists them gives the same run.
pub fn preemptions() -> Vec<Preempted> {
    /// Resolving a stack takes about 0.1 s, and a report shows no more than this many.
    const MAX_PLACES: usize = 6;
    with_kernel(|kernel| {
        let all = &kernel.scheduler.preempted;
        let project = kernel.fs.host_path("".as_ref());

        // The place in the code for each index in `all`: first of programs, then of closures.
        let mut places = BTreeMap::new();
        let mut symbols = Symbols::default();
        let stacks = all.iter().enumerate().filter_map(|(at, own)| Some((at, own.stack.as_ref()?)));
        for (index, stack) in stacks.rev().take(MAX_PLACES) {
            if let Some(place) = symbols.describe(stack, &project) {
                places.insert(index, place);
            }
        }
        places.extend(crate::host::stop_places(&project, MAX_PLACES));

        let describe = |(index, own): (usize, &scheduler::Preempted)| Preempted {
            preemption: own.preemption.clone(),
            call: own.call,
            target: own.target.clone(),
            code: places.remove(&index),
        };
        all.iter().enumerate().map(describe).collect()
    })
}

/// Returns what a machine's breakpoints have seen, given their budget.
pub fn survey(machine: Id, budget: u32) -> Survey {
    with_kernel(|kernel| kernel.machines[machine.0].watched.survey(budget))
}

/// Returns whether all of a machine's threads wait for an event, and not just for time to pass.
pub fn is_idle(machine: Id) -> bool {
    with_kernel(|kernel| {
        let waiters = &kernel.scheduler.waiters;
        let workers = kernel.programs.workers.busy.keys().copied();
        let workers = workers.filter(|id| kernel.scheduler.threads[*id].machine == machine);
        let mut threads = kernel.threads_on(machine).chain(workers);
        threads.all(|thread| !waiters.channels(thread).is_empty())
    })
}

/// Makes the next deadlock trigger an [`interrupt`](super::interrupt) instead of ending the
/// simulation.
pub fn watch_for_deadlock() {
    with_kernel(|kernel| kernel.scheduler.deadlock = DeadlockWatch::Watching);
}

/// Returns whether there has been a deadlock since [`watch_for_deadlock`].
pub fn has_deadlocked() -> bool {
    with_kernel(|kernel| kernel.scheduler.deadlock == DeadlockWatch::Seen)
}
