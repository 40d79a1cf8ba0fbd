//! Decides when a snapshot of a simulation is worth its cost, and holds clients back for one.
//!
//! A *snapshot* is a frozen simulation that later cases fork, instead of repeating its start. Costs
//! and savings are measured in programs' system calls: a snapshot saves the calls made since the
//! previous offer.
//!
//! A *gated* machine runs until it first tries to reach another machine, and is paused at that
//! call, its *gate*.

use super::{Pending, Process};
use crate::id::{Id, ThreadId};
use crate::memory::{Addr, Memory};
use crate::os::child::LiveProcess;
use crate::state::Kernel;

/// The cost of forking a simulation, in system calls. Each of its programs' processes adds
/// `CALLS_PER_PROCESS`.
const CALLS_PER_SNAPSHOT: usize = 100;
const CALLS_PER_PROCESS: usize = 30;
/// A snapshot must save this many times its cost. The last one before [`Offers::until`] only has to
/// break even.
const MIN_GAIN: usize = 3;

/// The period in which an idle simulation offers snapshots.
#[derive(Default)]
pub(crate) struct Offers {
    pub(crate) until: u64,
    /// The number of programs' calls at the previous offer.
    pub(crate) calls: usize,
}

impl Kernel {
    /// Returns whether to offer a snapshot now. An offer is made only while the simulation is idle
    /// and virtual time is about to advance, so the offer cannot change the order of any threads.
    pub(crate) fn is_snapshot_due(&self) -> bool {
        let Offers { until, calls } = self.programs.offers;
        let Some(next) = (self.now < until).then(|| self.idle_until()).flatten() else {
            return false;
        };
        let cost = CALLS_PER_SNAPSHOT + CALLS_PER_PROCESS * self.programs.processes.len();
        let saving = self.programs.calls.len().saturating_sub(calls);
        saving >= if next >= until { cost } else { MIN_GAIN * cost }
    }

    /// Returns a description and the real threads of each live process, or `None` if two processes
    /// share their whole memory, as after `vfork`.
    pub(crate) fn real_threads(&self) -> Option<Vec<LiveProcess>> {
        let live =
            || self.programs.processes.values().filter(|process| !process.threads.is_empty());
        let is_alone = |id| live().filter(|other| other.space.id == id).count() == 1;
        let real = |thread: &ThreadId| Some(self.programs.find(*thread)?.real.clone());
        let describe = |process: &Process| {
            let executable = String::from_utf8_lossy(&process.image.executable);
            let name = format!("{executable} on {}", self.machines[process.machine.0].name);
            let threads = process.threads.iter().map(real).collect::<Option<_>>()?;
            Some(LiveProcess { name, threads })
        };
        let mut processes = Vec::new();
        for process in live() {
            let described = describe(process)?;
            if !is_alone(process.space.id) {
                return None;
            }
            processes.push(described);
        }
        Some(processes)
    }

    /// Pauses a gated machine if a call may reach another machine. Returns whether it has.
    pub(crate) fn stop_at_gate(&mut self, thread: ThreadId, call: &Pending) -> bool {
        let machine = self.scheduler.threads[thread].machine.0;
        if !self.machines[machine].is_gated {
            return false;
        }
        let memory: &dyn Memory = &self.programs.memory(thread);
        let is_remote = |index: usize| {
            let family = memory.get::<u16>(Addr(call.arguments[index])).map(i32::from);
            matches!(family, Ok(libc::AF_INET | libc::AF_INET6))
        };
        let stops = match call.number {
            libc::SYS_connect => is_remote(1),
            libc::SYS_sendto => is_remote(4),
            number => [libc::SYS_sendmsg, libc::SYS_sendmmsg].contains(&number),
        };
        self.machines[machine].paused |= stops;
        stops
    }

    /// Counts a call that ends its thread.
    pub(crate) fn count_thread_exit(&mut self, thread: ThreadId, call: &Pending) {
        let machine = self.scheduler.threads[thread].machine.0;
        self.machines[machine].ended_threads += usize::from(call.number == libc::SYS_exit);
    }

    /// Returns whether a machine's programs have started several threads, of which at least one has
    /// ended. Such threads may have raced. Main threads do not count.
    pub(crate) fn has_finished_worker(&self, machine: Id) -> bool {
        let own = self.programs.processes.values().filter(|process| process.machine == machine);
        let running: usize = own.map(|process| process.threads.len().saturating_sub(1)).sum();
        let ended = self.machines[machine.0].ended_threads;
        ended > 0 && ended + running > 1
    }

    /// Returns whether a machine has stopped at its gate, or waits for a report to be read.
    pub(crate) fn awaits_harness(&self, machine: Id) -> bool {
        self.machines[machine.0].paused || self.programs.reports.has_unread(machine)
    }
}
