//! Applies faults to the simulated machines, their network and their disks.
//!
//! The case, the scheduler or the test's body chooses a fault. These modules carry it out.
//!
//! - `adversary`: injects the faults, and ends them at the heal
//! - `service_faults`: injects the faults that only services have
//! - `disks`: faults at system calls and on packets, and what power losses discard
//! - `drives`: stalled syncs, and damaged files
//! - `exposure`: decides whether the faults so far excuse a failed call
//! - `operator`: runs `leave` and `join` for the replacement of a member
//! - `replacements`: stops and restarts the machine of the member that is replaced
//! - `preemptions`: sets the preemption schedules of nodes and clients
//! - `schedules`: converts preemptions between a case's types and the kernel's
//! - `probes`: implements `mark` and `buggify`

pub(super) mod adversary;
pub(super) mod disks;
mod drives;
pub(super) mod exposure;
pub(super) mod operator;
pub(super) mod preemptions;
pub(super) mod probes;
mod replacements;
pub(super) mod schedules;
mod service_faults;
