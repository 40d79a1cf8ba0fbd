//! The engine `real`: processes, TCP and files, as a check on the simulation.
//!
//! Behind the feature `real`, because it compiles a server and a client for every scenario.
//! [`serve`] runs one node of a scenario as a process: the shell, as a user would deploy it. The
//! engine [`Real`] runs a case with such processes on this machine. It puts a proxy on every link
//! from one machine to another (`links`, `proxy`), kills with SIGKILL and stops with SIGSTOP
//! (`cluster`), and lets clients in this process ask what the case says (`clients`).
//!
//! Checkers see as much as on the heap engine. Each process records its node's events and effects
//! (`journal`). The engine replays all nodes from these, ordered by the shared clock (`replay`),
//! and runs the scenario's invariants, checks and progress rule. It also compares each process with
//! its journal, and each log with what was written. A synced record that is missing after SIGKILL
//! or at the end is a finding.
//!
//! # Which faults there are
//!
//! | kind | is |
//! |---|---|
//! | `crash`, `restart`, `crash_loop`, `retire` | SIGKILL |
//! | `pause` | SIGSTOP and SIGCONT |
//! | `cut` | frames vanish, and no connection comes about; one way or both |
//! | `slow_link`, `delay` | frames, and all behind them, wait |
//! | `loss` | a connection breaks, and a frame with all behind it is gone |
//! | `duplicate`, `corrupt` | frames come twice; bits flip, which the codec must refuse |
//! | `retry`, `duplicate_request`, `client_crash` | the client's |
//!
//! Links are connections whatever the case's profile says, so there is no `reorder`. A power loss
//! without root needs a file system of our own under the log (FUSE, or a disk image to mount), and
//! the madsim engine puts the same log on a disk that loses writes: there is no `power_loss`, nor
//! any other fault of disks. All processes share the machine's clocks, so those are right.
//!
//! Faults cannot be placed at effects or messages here. Cases generated for this engine have none;
//! in other cases they are reported as missed.
//!
//! Runs are not repeatable, so there is no digest, no second run to compare, and no shrinking. A
//! run ends when nothing has happened for a while and no timer is set. Deadlines are extended to
//! allow for a busy machine.

mod ask;
mod clients;
mod clock;
mod cluster;
mod deployable;
mod deployment;
mod engine;
mod error;
mod journal;
mod links;
mod process;
mod proxy;
mod replay;
mod run;
mod serve;

pub use ask::{Answered, AskError};
pub(crate) use deployable::Deployable;
pub use engine::Real;
pub use error::{Error, FileError};
#[doc(hidden)]
pub use process::{Process, StartError};
pub use run::Tally;
pub use serve::Terms;

use crate::any::AnyScenario;
use node::NodeId;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use world::Seed;

/// Runs one node of the cluster in the file, and stops it gracefully on SIGTERM or SIGINT. Once the
/// node listens, `ready` gets its address and data folder.
///
/// # Errors
/// When it cannot start, or cannot go on: a port or a folder in use, the log of another node, a
/// disk that fails.
pub fn serve(
    scenario: &dyn AnyScenario,
    file: &Path,
    node: NodeId,
    terms: Terms<'_>,
    ready: &mut dyn FnMut(SocketAddr, &Path) -> io::Result<()>,
) -> Result<(), Error> {
    scenario.erased().deployable().serve(file, node, terms, ready)
}

/// Returns the roles of the nodes in a cluster's file. A missing file is created first, with a
/// cluster from the scenario, free local ports, and the data beside the file.
///
/// # Errors
/// When it cannot be read or written, is of another scenario, or something of the cluster is gone.
pub fn deploy(scenario: &dyn AnyScenario, file: &Path, seed: Seed) -> Result<Vec<String>, Error> {
    scenario.erased().deployable().deploy(file, seed)
}

/// Sends one operation, written as in a case file, to the running cluster in the file. The scenario
/// chooses the first node to ask unless one is given.
///
/// # Errors
/// When there is no such cluster, node or operation.
pub fn ask(
    scenario: &dyn AnyScenario,
    file: &Path,
    first: Option<NodeId>,
    operation: toml::Value,
) -> Result<Answered, AskError> {
    scenario.erased().deployable().ask(file, first, operation)
}

/// An operation that a cluster understands, as a file has it.
///
/// # Errors
/// When there is no such cluster.
pub fn example(scenario: &dyn AnyScenario, file: &Path) -> Result<String, Error> {
    scenario.erased().deployable().example(file)
}
