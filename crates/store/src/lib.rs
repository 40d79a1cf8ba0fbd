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
pub use sweep::{command, serve, test};

use std::path::PathBuf;
use std::time::Duration;

/// The engine's name in repros, and the role of a test program that runs incarnations.
pub const NAME: &str = "store";

/// The environment variable that holds a test program's role.
pub const ROLE: &str = "TRIBUNAL_ROLE";

/// A test, and the settings that its environment adds.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Test {
    /// The test's path, starting with the crate's name.
    pub name: &'static str,
    /// The directory with the package's saved cases.
    pub saved: PathBuf,
    /// The directory for new cases.
    pub repros: PathBuf,
    /// The directory for pages.
    pub pages: PathBuf,
    /// Selects the workloads.
    pub campaign: u64,
    /// If set, further workloads are swept until this time has passed.
    pub budget: Option<Duration>,
    /// If set, the directory on which the store failed is written here.
    pub export: Option<PathBuf>,
}
