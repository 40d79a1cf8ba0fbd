//! Runs one case on the simulated kernel.
//!
//! Start with `run`, which leads from the first event to the verdict. A run's tasks share one
//! `State`, defined in `state`. Each folder adds the methods for one job to it:
//!
//! - `machines`: starts the machines under test, and handles their exits
//! - `planning`: decides when faults and calls happen
//! - `scheduler`: chooses the calls and faults of a scheduled case while it runs
//! - `calls`: makes the calls, and records the history
//! - `faults`: injects the faults, and ends them at the heal
//! - `findings`: collects evidence, panics and the limitations that a run has hit
//! - `story`: records the events, and prepares them for a reader
//! - `driver`: the controls for a trial from a `tribunal.toml`
//!
//! `solo` runs a test that is its own client.

mod calls;
pub(crate) mod driver;
mod faults;
mod findings;
mod images;
mod machines;
mod planning;
mod run;
mod scheduler;
mod secrets;
mod solo;
mod state;
mod story;

pub(crate) use images::{export_images, image_inputs, import_images};
pub use kernel::exit;
pub(crate) use kernel::{disable_aslr, fork_each, gaps, hide_outputs};
pub(crate) use machines::jobs::exec_here;
pub(crate) use machines::setup::{disk_hashes, export_disks, import_disks, map_disks, store_disks};
pub(crate) use run::{declare, run};
pub use secrets::mask_signature;
pub(crate) use state::SharedRun;
pub(crate) use story::logs::capture_logs;
pub(crate) use tokio::time::sleep;

use checkers::Verdict;
use findings::panics;
use std::future::Future;
use std::pin::Pin;
use tokio::runtime::Builder;

/// A test's body, which takes its run.
pub(crate) type Body<'a> =
    &'a (dyn Fn(SharedRun) -> Pin<Box<dyn Future<Output = Verdict> + 'a>> + Sync);

/// Runs the main future of a node, a client or the body on a new runtime. Returns `None` if it
/// panics.
fn block_on<T>(runtime: &mut Builder, main: impl Future<Output = T>) -> Option<T> {
    match runtime.enable_all().on_thread_park(panics::install).build() {
        Ok(runtime) => runtime.block_on(panics::supervise(main)),
        Err(error) => panic!("tokio's runtime cannot be created: {error}"),
    }
}
