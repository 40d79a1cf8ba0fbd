//! Crash-tests a storage engine at every system call.
//!
//! A user adapts a store with [`KeyValue`] or [`Log`], and describes a [`Sweep`]. The sweep runs a
//! short workload once, on the simulated kernel, which takes a snapshot of the disk after each
//! change. From these it derives the disk images that a crash or a power loss could leave, and runs
//! only the store's recovery on each distinct one.
//!
//! Every incarnation of the store is a process of its own, forked from the test program (`run`). It
//! gets an image, and returns what the store answered and the images that it can leave. The test's
//! own process judges the answers (`sweep`), so crash points with equal images share one recovery.

#![cfg_attr(
    not(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64", not(madsim))),
    expect(dead_code, reason = "sweeps compile on this platform, but cannot run")
)]

mod adapter;
mod options;
#[cfg(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64", not(madsim)))]
mod run;
#[cfg(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64", not(madsim)))]
mod sweep;
#[cfg(not(all(
    target_os = "linux",
    target_env = "gnu",
    target_pointer_width = "64",
    not(madsim)
)))]
#[path = "unsupported.rs"]
mod sweep;

pub use adapter::{Batch, KeyValue, Log, Result};
pub use options::Sweep;
pub use sweep::{debug, exit, serve, with_subject};

/// The engine's name in repros.
pub const NAME: &str = "store";

/// Returns the number of a sweep's workloads, and whether it expects no failure.
pub fn plan(sweep: &Sweep) -> (u32, bool) {
    (sweep.workloads, sweep.expected.is_none())
}
