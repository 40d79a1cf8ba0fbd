//! What the harness does to machines from outside.
//!
//! # Panics
//! Every function panics if the calling thread is not part of a simulation.

use crate::fs::{DiskFaults, Loss};
use crate::host::{settle, with_kernel};
use crate::log::Record;
use crate::machine::Id;
use crate::scheduler::{Preemption, Schedule};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use world::{Clock, Uses};

/// Adds a machine with an address and a host name.
pub fn machine(ip: Ipv4Addr, name: &str) -> Id {
    with_kernel(|kernel| kernel.add_machine(ip, name))
}

/// Gives a machine an empty disk, and returns its mount point.
pub fn disk(machine: Id) -> PathBuf {
    with_kernel(|kernel| kernel.add_disk(machine))
}

/// Kills a machine's process. Its connections are closed, and its unsynced writes are kept.
///
/// On a thread of that process, this does not return.
pub fn crash(machine: Id) {
    settle(machine);
    with_kernel(|kernel| kernel.crash(machine));
}

/// Cuts a machine's power until its next process starts, and returns the number of lost writes.
/// Its peers are not told.
pub fn lose_power(machine: Id, loss: Loss) -> usize {
    settle(machine);
    with_kernel(|kernel| kernel.lose_power(machine, loss))
}

/// Pauses or resumes a machine's process. Its clocks keep running.
pub fn pause(machine: Id, paused: bool) {
    with_kernel(|kernel| kernel.machines[machine.0].paused = paused);
}

/// Sets whether packets from one machine reach another.
pub fn connect(from: Id, to: Id, open: bool) {
    with_kernel(|kernel| match open {
        true => kernel.net.cut.remove(&(from, to)),
        false => kernel.net.cut.insert((from, to)),
    });
}

/// Sets the extra latency from one machine to another.
pub fn slow_link(from: Id, to: Id, nanos: u64) {
    with_kernel(|kernel| kernel.net.extra_latency.insert((from, to), nanos));
}

/// Sets a machine's clocks.
pub fn set_clock(machine: Id, clock: Clock) {
    with_kernel(|kernel| kernel.machines[machine.0].clock = clock);
}

/// Sets where a machine's threads are preempted.
pub fn set_schedule(machine: Id, schedule: Schedule) {
    with_kernel(|kernel| kernel.machines[machine.0].schedule = schedule);
}

/// Returns the preemptions so far. A [`Schedule`] that lists them gives the same run.
pub fn preemptions() -> Vec<(Id, Preemption)> {
    with_kernel(|kernel| kernel.scheduler.preempted.clone())
}

fn with_disk<T: Default>(machine: Id, action: impl FnOnce(&mut DiskFaults) -> T) -> T {
    with_kernel(|kernel| kernel.fs.faults(machine).map(action).unwrap_or_default())
}

/// Sets whether a machine's disk is full.
pub fn fill(machine: Id, full: bool) {
    with_disk(machine, |disk| disk.full = full);
}

/// Makes a machine's next sync fail. The data that it covers never reaches the disk.
pub fn fail_sync(machine: Id) {
    with_disk(machine, |disk| disk.fail_next_sync = true);
}

/// Undoes [`fail_sync`], if no sync has failed yet.
pub fn repair_disk(machine: Id) {
    with_disk(machine, |disk| disk.fail_next_sync = false);
}

/// Returns whether a sync has failed since the last call.
pub fn has_failed(machine: Id) -> bool {
    with_disk(machine, |disk| std::mem::take(&mut disk.sync_failed))
}

/// Returns whether a machine's current or last process was given an injected disk error.
pub fn was_refused(machine: Id) -> bool {
    with_disk(machine, |disk| disk.returned_error)
}

/// Sets the extra time that a machine's syncs take.
pub fn slow_sync(machine: Id, nanos: u64) {
    with_disk(machine, |disk| disk.sync_delay = nanos);
}

/// Returns the paths outside its own disk that each machine has changed. No fault affects them.
pub fn stray_writes() -> Vec<(Id, PathBuf)> {
    with_kernel(|kernel| kernel.fs.stray_writes())
}

/// Returns which resources the machines have used so far.
pub fn uses() -> Uses {
    with_kernel(|kernel| kernel.uses)
}

/// Takes the records that were logged since the last call.
pub fn records() -> Vec<Record> {
    with_kernel(|kernel| std::mem::take(&mut kernel.log))
}
