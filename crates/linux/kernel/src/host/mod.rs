//! Runs a simulation on this process's threads, and intercepts their system calls.
//!
//! One simulated thread runs at a time (`threads`). They take turns on one real thread (`fibers`),
//! or else each has its own. Their system calls reach the table of handlers, through `entry`, in
//! two ways:
//!
//! - `interpose` redefines the C library's functions, and the linker prefers these definitions.
//!   This is fast, and works everywhere.
//! - `traps` catches every other system call: those of `rustix`, and those that glibc makes
//!   internally, as in `pthread_mutex_lock`. It needs x86-64 or arm64.
//!
//! `harness` has the functions with which a test starts machines and waits for them.
//! `stacks` and `call_sites` capture stacks for reports, and `frames` names their code.
//! `steps` preempts a thread between two instructions.
//! `drops` sets breakpoints in drop code, from which `awaits` learns where futures wait.
//! `snapshot` forks a running simulation, and `parked` starts its threads again in the fork.
//!
//! While the simulated kernel itself runs, a thread's calls go to the real kernel.
//!
//! These modules form a cycle: a thread's call enters the table, and a call that blocks switches
//! threads.

#![expect(unsafe_code, reason = "this module is the boundary with the C library")]

mod awaits;
mod call_sites;
#[cfg_attr(target_arch = "x86_64", path = "drops/mod.rs")]
#[cfg_attr(not(target_arch = "x86_64"), path = "drops/none.rs")]
mod drops;
mod entry;
#[cfg_attr(target_arch = "x86_64", path = "fibers/mod.rs")]
#[cfg_attr(not(target_arch = "x86_64"), path = "fibers/none.rs")]
mod fibers;
mod frames;
mod harness;
mod interpose;
mod parked;
mod process;
mod simulation;
mod snapshot;
mod stacks;
#[cfg_attr(target_arch = "x86_64", path = "steps/mod.rs")]
#[cfg_attr(not(target_arch = "x86_64"), path = "steps/none.rs")]
mod steps;
mod threads;
#[cfg_attr(not(any(target_arch = "x86_64", target_arch = "aarch64")), path = "traps/none.rs")]
mod traps;

pub use awaits::{DroppedFuture, Unwatched, take_dropped_futures, watch_drops};
pub(crate) use call_sites::stop_places;
pub use call_sites::{call_site, source_lines};
pub use entry::on_busy_read;
pub use harness::{
    exited, here, long_list, next_stop, now, offer_snapshot, on_thread_start, sleep_until, start,
    start_process, start_with, static_uses, uninterrupted,
};
pub use process::{disable_aslr, exit, fork_each, gaps};
pub use simulation::{Halt, simulate, simulate_with_snapshots};
pub use snapshot::{Forked, Paused, snapshot_stall};
pub use stacks::{ThreadDescription, describe_threads, thread_dump};
pub use steps::{end_stepping, stepping_gap};
pub(crate) use threads::{settle, with_kernel};
