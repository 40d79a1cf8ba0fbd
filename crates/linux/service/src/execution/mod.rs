//! Runs one case on the simulated kernel.
//!
//! Start with `run`, which leads from the first event to the verdict. A run's tasks share one
//! `State`, whose parts each own one subject, such as the machines or the faults. Each module in a
//! higher layer than `state` uses those parts for one job.
//!
//! A module imports only those of lower layers. A step that coordinates several parts is a method
//! of `State`, which any module can call.
//!
//! | layer | module | job |
//! |---|---|---|
//! | 1 | `images` | loads the container images of the process's trial |
//! | 1 | `secrets` | masks secrets in everything that leaves a run |
//! | 2 | `state` | holds the parts of a run, and their invariants |
//! | 3 | `findings` | collects evidence, panics and the limitations that a run has hit |
//! | 4 | `machines` | starts the machines under test, and handles their exits |
//! | 4 | `calls` | makes the calls, and records the history |
//! | 4 | `scheduler` | chooses the calls and faults of a scheduled case while it runs |
//! | 5 | `faults` | injects the faults, and ends them at the heal |
//! | 6 | `planning` | decides when faults and calls happen |
//! | 6 | `trace` | records the events, and prepares them for a reader |
//! | 7 | `driver` | has the controls for a trial from a `tribunal.toml` |
//! | 7 | `final_checks` | checks that a Rust test's servers are not stuck |
//! | 7 | `solo` | runs a test that is its own client |
//! | 8 | `run` | runs the body, and gives the verdict |
//! | 9 | `first_run` | runs the body without a case, to learn what it declares |

mod calls;
pub(crate) mod driver;
mod faults;
mod final_checks;
mod findings;
mod first_run;
mod images;
mod machines;
mod planning;
mod run;
mod scheduler;
mod secrets;
mod solo;
mod state;
mod trace;

pub(crate) use first_run::declare;
pub(crate) use images::{export_images, image_inputs, import_images};
pub use kernel::exit;
pub(crate) use kernel::{
    IS_OPTIMIZED, disable_aslr, fork_each, gaps, hide_outputs, project_root, snapshot_stall,
    stepping_gap,
};
pub(crate) use machines::disk_transfer::{
    disk_hashes, export_disks, import_disks, join_disks, map_disks, store_disks,
};
pub(crate) use machines::jobs::exec_here;
pub(crate) use run::run;
pub use secrets::{hide_secrets, mask_credentials, mask_signature};
pub(crate) use secrets::{mask_saved_case, masked};
pub(crate) use state::stops::set_stops;
pub(crate) use state::{Body, SharedRun};
pub(crate) use tokio::time::sleep;
pub(crate) use trace::logs::capture_logs;

/// Prepares this process to run the cases of a Rust test, whose body these functions run. Call it
/// while the process's other threads are idle.
///
/// # Errors
/// If the package's lock file cannot be read.
#[expect(unsafe_code, reason = "an in-process node reads the real process's environment")]
pub fn prepare_process(
    test: &crate::test::Test,
    package: &std::path::Path,
    body: &[*const ()],
) -> Result<(), String> {
    for (name, value) in driver::SDK_VARIABLES {
        // SAFETY: the only other thread is libtest's, which waits for this one.
        unsafe { std::env::set_var(name, value) };
    }
    if !test.is_plain() {
        findings::statics::separate(test, package, body)?;
    }
    Ok(())
}
