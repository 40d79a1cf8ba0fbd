//! Applies faults to the simulated machines, their network and their disks.
//!
//! The case, the scheduler or the test's body chooses a fault. These modules carry it out.
//!
//! - `adversary`: injects the faults, and ends them at the heal
//! - `service_faults`: injects the faults that only services have
//! - `disks`: faults at system calls and on packets, and what power losses discard
//! - `drives`: stalled syncs, and damaged files
//! - `exposure`: what the faults so far can have done to the results
//! - `operator`: runs `leave` and `join` for the replacement of a member
//! - `replacements`: what that does to the member's machine
//! - `preemptions`: of the nodes' and clients' threads
//! - `schedules`: converts preemptions between a case's types and the kernel's
//! - `probes`: `mark` and `buggify`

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
