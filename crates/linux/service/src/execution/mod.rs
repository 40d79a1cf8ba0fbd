//! Runs one case on the simulated kernel.
//!
//! Start with `run`, which leads from the first event to the verdict. A run's tasks share one
//! `State`. `state` has its data, and each module above that adds the methods for one job to it.
//!
//! A module imports only those of lower layers. Through `State`, it can still call any method.
//!
//! | layer | module | job |
//! |---|---|---|
//! | 1 | `images` | loads the container images of the process's trial |
//! | 1 | `secrets` | masks secrets in everything that leaves a run |
//! | 2 | `state` | holds the data of a run |
//! | 3 | `findings` | collects evidence, panics and the limitations that a run has hit |
//! | 4 | `machines` | starts the machines under test, and handles their exits |
//! | 4 | `calls` | makes the calls, and records the history |
//! | 4 | `scheduler` | chooses the calls and faults of a scheduled case while it runs |
//! | 5 | `faults` | injects the faults, and ends them at the heal |
//! | 6 | `planning` | decides when faults and calls happen |
//! | 6 | `story` | records the events, and prepares them for a reader |
//! | 7 | `driver` | has the controls for a trial from a `tribunal.toml` |
//! | 7 | `final_checks` | checks that a Rust test's servers are not stuck |
//! | 7 | `solo` | runs a test that is its own client |
//! | 8 | `run` | runs the body, and gives the verdict |

mod calls;
pub(crate) mod driver;
mod faults;
mod final_checks;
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
pub(crate) use kernel::{IS_OPTIMIZED, disable_aslr, fork_each, gaps, hide_outputs, stepping_gap};
pub(crate) use machines::jobs::exec_here;
pub(crate) use machines::setup::{
    disk_hashes, export_disks, import_disks, join_disks, map_disks, store_disks,
};
pub(crate) use run::{declare, run};
pub use secrets::{mask_credentials, mask_signature};
pub(crate) use state::{Body, SharedRun};
pub(crate) use story::logs::capture_logs;
pub(crate) use tokio::time::sleep;
