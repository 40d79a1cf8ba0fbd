//! Tests a user's async service under simulated faults.
//!
//! A test's body starts the service's nodes on a [`Trial`], runs clients, waits for the faults to
//! end, and checks the history. The body runs once for each case, on the simulated kernel (crate
//! `kernel`).
//!
//! # Processes
//!
//! The test program is started again in the roles of [`process_pool::test_program`]. As the
//! subject, it runs the body without faults until the clients start, to learn which nodes and
//! operations the body declares. Those become a [`scenario`], whose cases `engine` sends to fork
//! servers. A fork server runs each case in a child process (`execution`), so statics, hasher seeds
//! and heap addresses start out the same in every run.
//!
//! The body uses the API in [`trial`]. There, operations have the test's own type; cases store them
//! in a type-erased form.

#![cfg_attr(
    not(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64", not(madsim))),
    expect(dead_code, unused_imports, reason = "no case can run on this platform")
)]

// The API documentation shows `impl` blocks in the order of their modules, so these come first.
mod machine;
pub mod trial;

mod advice;
mod connections;
mod container;
#[cfg(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64", not(madsim)))]
pub mod driver;
mod engine;
mod evidence;
#[cfg(not(all(
    target_os = "linux",
    target_env = "gnu",
    target_pointer_width = "64",
    not(madsim)
)))]
#[path = "nowhere.rs"]
mod execution;
#[cfg(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64", not(madsim)))]
mod execution;
mod job;
mod kinds;
pub mod lifecycle;
mod narration;
mod protocol;
mod real_servers;
pub mod recording;
mod report;
pub mod scenario;
mod scripted;
mod sequence;
mod subject;
mod test;
mod workload;

/// The type-erased form in which cases store a test's operations.
pub mod data {
    pub use explorer::Data;
}

pub use connections::keep_connection;
pub use container::{Container, Mount};
pub use engine::requests::judging;
pub use engine::{
    Limits, Processes, Service, answer, build_id, inspect, prepare, run_in_process, start,
};
pub use execution::{exit, hide_secrets, prepare_process};
pub use kinds::{ALL_KINDS, DESTRUCTIVE, KINDS, NAME, NAME_FAULTS, REPEATS, kinds};
pub use protocol::Prepared;
pub use scripted::Script;
pub use sequence::sequence;
pub use subject::search;
pub use test::{BodyKind, Environment, Machines, Programs, Rules, Rust, Test, Times, WorkloadKind};
pub use tokio::runtime::Builder as RuntimeBuilder;
pub use trial::{Body, Client, Ending, Failure, Judgement, Machine, Trial};
pub use workload::{MemberChange, Request};
pub use world::parts::DiskModel;

/// Checks that trials can run on this platform.
///
/// # Errors
/// Says which platform they need.
pub fn supported() -> Result<(), String> {
    match cfg!(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64")) {
        true => Ok(()),
        false => Err("service tests need 64-bit Linux with glibc: use a container".to_owned()),
    }
}
