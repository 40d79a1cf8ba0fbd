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

pub(crate) mod ask;
mod clients;
mod clock;
mod cluster;
pub(crate) mod deployment;
mod journal;
mod links;
mod process;
mod proxy;
mod replay;
mod run;
pub(crate) mod serve;

pub use ask::{Answered, AskError};
pub use deployment::FileError;
pub use process::{Process, StartError};
pub use run::Tally;
pub use serve::{Error, Terms};

use crate::engine::{REAL, REAL_KINDS};
use crate::text::{self, Wrong};
use crate::{AnyScenario, CaseFor, Engine, Outcome, Record, Scenario, Shape};
use node::NodeId;
use std::fs;
use std::io;
use std::net::SocketAddr;
use std::num::NonZero;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use world::{Faults, Seed};

/// Cases that run side by side: they mostly wait.
const SIDE_BY_SIDE: NonZero<usize> = NonZero::new(8).unwrap();

/// Runs of all engines in this process, so that each has a folder of its own.
static RUNS: AtomicU64 = AtomicU64::new(0);

/// Runs cases with processes of a program that knows `serve`.
#[derive(Debug)]
pub struct Real {
    program: PathBuf,
    folder: PathBuf,
    kills: AtomicU64,
    cuts: AtomicU64,
    stops: AtomicU64,
}

impl Real {
    /// An engine that starts this program, and keeps a folder below the given one for as long as
    /// a case runs.
    pub fn new(program: impl Into<PathBuf>, folder: impl Into<PathBuf>) -> Self {
        Self {
            program: program.into(),
            folder: folder.into(),
            kills: AtomicU64::new(0),
            cuts: AtomicU64::new(0),
            stops: AtomicU64::new(0),
        }
    }

    /// What faults have done so far, in all cases.
    pub fn tally(&self) -> Tally {
        let read = |count: &AtomicU64| count.load(Ordering::Relaxed);
        Tally { kills: read(&self.kills), cuts: read(&self.cuts), stops: read(&self.stops) }
    }

    pub(crate) fn run<S: Scenario>(
        &self,
        scenario: &S,
        case: &CaseFor<S>,
        recording: bool,
    ) -> (Outcome, Record) {
        let run = RUNS.fetch_add(1, Ordering::Relaxed);
        let name = format!("tribunal-real-{}-{run}", std::process::id());
        let folder = Folder(self.folder.join(name));
        if let Err(error) = fs::create_dir_all(&folder.0) {
            let mut outcome = Outcome::violated("process", "broken", "");
            let why = format!("cannot make {}: {error}", folder.0.display());
            outcome.verdict = checkers::Verdict::Unknown(why);
            return (outcome, Record::default());
        }
        let place = (self.program.as_path(), folder.0.as_path());
        let (outcome, record, tally) = run::run(scenario, case, place, recording);
        self.kills.fetch_add(tally.kills, Ordering::Relaxed);
        self.cuts.fetch_add(tally.cuts, Ordering::Relaxed);
        self.stops.fetch_add(tally.stops, Ordering::Relaxed);
        (outcome, record)
    }
}

/// A folder that goes with this value.
struct Folder(PathBuf);

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

impl Engine for Real {
    fn name(&self) -> &'static str {
        REAL
    }

    fn kinds(&self) -> Faults {
        REAL_KINDS
    }

    fn is_deterministic(&self) -> bool {
        false
    }

    fn sees_effects(&self) -> bool {
        false
    }

    /// A fault at a time meets an idle node more often than one at an effect: there are more of
    /// them, more for them to meet, and time to start again in between.
    fn shape(&self, shape: Shape) -> Shape {
        Shape {
            plan: shape.plan * 4,
            calls: shape.calls * 3,
            trouble: shape.trouble + Duration::from_secs(2),
            ..shape
        }
    }

    fn jobs(&self) -> Option<NonZero<usize>> {
        Some(SIDE_BY_SIDE)
    }

    fn totals(&self) -> Vec<(&'static str, u64)> {
        let Tally { kills, cuts, stops } = self.tally();
        vec![("kills", kills), ("cuts", cuts), ("stops", stops)]
    }

    /// Nodes are no text: this engine has to be handed the scenario.
    fn judge(&self, scenario: &str, _: &str, _: bool) -> (Outcome, Record) {
        let reason = format!("{REAL} runs {scenario} itself, and not its name");
        (Outcome::unknown(reason), Record::default())
    }

    fn judge_scenario(
        &self,
        scenario: &dyn AnyScenario,
        case: &str,
        recording: bool,
    ) -> (Outcome, Record) {
        let scenario = scenario.erased();
        let read = text::case(scenario, case).map_err(|wrong: Wrong| wrong.in_line(case));
        match read.and_then(|case| case.check().map(|()| case)) {
            Ok(case) => scenario.run_real(self, &case, recording),
            Err(reason) => (Outcome::violated("engine", "no such case", reason), Record::default()),
        }
    }
}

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
    scenario.erased().serve(file, node, terms, ready)
}

/// Returns the roles of the nodes in a cluster's file. A missing file is created first, with a
/// cluster from the scenario, free local ports, and the data beside the file.
///
/// # Errors
/// When it cannot be read or written, is of another scenario, or something of the cluster is gone.
pub fn deploy(scenario: &dyn AnyScenario, file: &Path, seed: Seed) -> Result<Vec<String>, Error> {
    scenario.erased().deploy(file, seed)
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
    scenario.erased().ask(file, first, operation)
}

/// An operation that a cluster understands, as a file has it.
///
/// # Errors
/// When there is no such cluster.
pub fn example(scenario: &dyn AnyScenario, file: &Path) -> Result<String, Error> {
    scenario.erased().example(file)
}
