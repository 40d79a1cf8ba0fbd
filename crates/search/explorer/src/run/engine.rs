//! The interface to engines, which run cases. The default, the heap engine, simulates a case in
//! this process. Any other engine takes a case as text and returns its outcome. The engines
//! themselves are in [`engines`](crate::engines).
//!
//! A *snapshot* is a stored state of started machines, from which a run can go on. A *cold* run
//! starts from the beginning instead. A *neighbor* is a slightly changed copy of a saved case.
//!
//! This module imports [`AnyScenario`] from a higher layer. The public API forces that:
//! [`Engine::judge_scenario`] takes a scenario, and the scenario's methods take engines.

pub use super::brief::{Brief, Scheduled};
pub use super::properties::Properties;
pub use super::traced::{Exchange, Intent, Meaning, Traced};

use super::outcome::{Outcome, Record};
use super::shape::Shape;
use crate::any::AnyScenario;
use checkers::Verdict;
use serde::{Deserialize, Serialize};
use std::any::Any;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::num::NonZero;
use world::{Fault, FaultKind, Faults, Place, Seed};

/// The name of the engine that runs nodes as processes. A build may not include it.
pub const REAL: &str = "real";

/// The kinds of faults that the `real` engine supports.
pub const REAL_KINDS: Faults = Faults::of(&[
    FaultKind::Delay,
    FaultKind::Loss,
    FaultKind::Duplicate,
    FaultKind::Corrupt,
    FaultKind::Cut,
    FaultKind::SlowLink,
    FaultKind::Crash,
    FaultKind::Restart,
    FaultKind::CrashLoop,
    FaultKind::Pause,
    FaultKind::Retire,
    FaultKind::Retry,
    FaultKind::DuplicateRequest,
    FaultKind::ClientCrash,
]);

/// The result of a run that a search counts.
#[derive(Debug)]
pub struct Judged {
    /// The outcome of the run.
    pub outcome: Outcome,
    /// Engine-specific data about the run, which the search passes on to [`Engine::count`].
    pub evidence: Option<Box<dyn Any>>,
}

impl From<Outcome> for Judged {
    fn from(outcome: Outcome) -> Self {
        Self { outcome, evidence: None }
    }
}

/// The purpose of a recorded run, which determines its detail, and whether it may start from a
/// snapshot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Purpose {
    /// The run is shown to the user as a trace.
    Story,
    /// The run is shown as a trace that includes the log lines that `RUST_LOG` selects.
    StoryWithLogs,
    /// The run guides the shrinker, and is never shown.
    Shrinking,
    /// The run is compared with another run, so the engine may record extra events.
    Comparing,
    /// The run is shown beside the trace of a similar case.
    Contrast,
}

/// A case of a search, as [`Engine::count`] sees it.
#[derive(Clone, Copy, Debug)]
pub struct Counted<'a> {
    /// Its index in the search.
    pub index: u64,
    /// Its seed.
    pub seed: Seed,
    /// Its verdict.
    pub verdict: &'a Verdict,
    /// Whether the search ignores its failure.
    pub is_ignored: bool,
    /// Whether the search ends with it, so that later cases do not count.
    pub is_last: bool,
}

/// An alternative to the heap engine. Its inputs and outputs are plain data, because it may run in
/// another process.
///
/// # Examples
///
/// An engine that hands each case to a program, which prints the outcome and record as JSON:
///
/// ```
/// use explorer::{Engine, CaseOptions, Outcome, Record};
/// use std::process::Command;
/// use std::sync::Arc;
/// use world::{FaultKind, Faults};
///
/// #[derive(Debug)]
/// struct External;
///
/// impl Engine for External {
///     fn name(&self) -> &'static str {
///         "external"
///     }
///     fn kinds(&self) -> Faults {
///         Faults::of(&[FaultKind::Crash, FaultKind::Cut])
///     }
///     fn is_deterministic(&self) -> bool {
///         false
///     }
///     fn judge(&self, scenario: &str, case: &str, _recording: bool) -> (Outcome, Record) {
///         let output = Command::new("run-case").args([scenario, case]).output();
///         let result = output.and_then(|output| Ok(serde_json::from_slice(&output.stdout)?));
///         result.unwrap_or_else(|error| (Outcome::unknown(error.to_string()), Record::default()))
///     }
/// }
///
/// let narrow = CaseOptions { engine: Some(Arc::new(External)), ..CaseOptions::default() };
/// ```
pub trait Engine: Debug + Send + Sync {
    /// Returns the name used in commands and saved cases, such as `madsim`.
    fn name(&self) -> &'static str;

    /// Returns the kinds of faults that the engine supports.
    fn kinds(&self) -> Faults;

    /// Returns whether a case always runs the same way. Only then is it shrunk.
    fn is_deterministic(&self) -> bool;

    /// Returns whether a fault can be tied to a node's effect or to a message. If not, each fault
    /// fires at a fixed time.
    fn sees_effects(&self) -> bool {
        true
    }

    /// Returns how the engine differs from one that runs a protocol.
    #[doc(hidden)]
    fn properties(&self) -> Properties {
        Properties::default()
    }

    /// Returns the lines of a run's trace, if its events are not those of a protocol. `faults` are
    /// those of its case, and `names` has the name of each machine.
    #[doc(hidden)]
    fn narrate(
        &self,
        _run: &Traced,
        _faults: &[Fault],
        _names: &[String],
    ) -> Option<super::trace::Trace> {
        None
    }

    /// Returns whether some runs may start from a snapshot: those of [`Engine::schedule`],
    /// [`Engine::branch`] and the methods for searching and shrinking. All others start cold.
    #[doc(hidden)]
    fn has_snapshots(&self) -> bool {
        false
    }

    /// Returns whether a failure from a snapshot may end a search before it has run cold. If so,
    /// only the shrunk case is confirmed by a cold run.
    #[doc(hidden)]
    fn trusts_snapshots(&self) -> bool {
        false
    }

    /// Runs a case that a search has drawn. Unless `is_cold`, it may start from a snapshot.
    #[doc(hidden)]
    fn judge_for_search(&self, scenario: &dyn AnyScenario, case: &str, _is_cold: bool) -> Judged {
        self.judge_scenario(scenario, case, false).0.into()
    }

    /// Runs a variant of a failing case. The outcome may be that of an earlier run.
    #[doc(hidden)]
    fn judge_for_shrinking(&self, scenario: &dyn AnyScenario, case: &str) -> Outcome {
        self.judge_scenario(scenario, case, false).0
    }

    /// Returns how many neighbors of a saved case passed in an earlier command, or 0 if nothing is
    /// cached. `key` describes the case and all its inputs.
    #[doc(hidden)]
    fn passed_neighbors(&self, _key: &str) -> usize {
        0
    }

    /// Caches the count that [`Engine::passed_neighbors`] returns in later commands.
    #[doc(hidden)]
    fn keep_passed_neighbors(&self, _key: &str, _count: usize) {}

    /// Checks whether snapshots caused a case to have two different outcomes. If so, the engine
    /// stops using snapshots, and returns `true`.
    #[doc(hidden)]
    fn blame_snapshots(&self, _case: &str) -> bool {
        false
    }

    /// Runs a case with times and faults that the engine chooses during the run, within the limits
    /// in `brief`. The case's calls only supply operations. Returns `None` if the engine cannot
    /// schedule the case.
    #[doc(hidden)]
    fn schedule(&self, _case: &str, _brief: Brief) -> Option<(Scheduled, Judged)> {
        None
    }

    /// Adds up the [evidence](Judged::evidence) of a search's case.
    #[doc(hidden)]
    fn count(&self, _case: Counted<'_>, _evidence: Option<Box<dyn Any>>) {}

    /// Runs a case up to the time `at`, in nanoseconds. From there it runs with another seed, and
    /// without further faults.
    #[doc(hidden)]
    fn branch(&self, _case: &str, _at: u64, _seed: u64) -> Outcome {
        Outcome::unknown(format!("{} cannot branch a run", self.name()))
    }

    /// Returns the engine-specific places near the event at `index` to which the shrinker may move
    /// a fault. With `None`, the shrinker uses the ordinary effects of a `Node` instead.
    #[doc(hidden)]
    fn places_near(&self, _run: &Traced, _index: usize) -> Option<Vec<Place>> {
        None
    }

    /// Adapts a scenario's shape to this engine. For example, an engine whose faults often have no
    /// effect can ask for more of them.
    fn shape(&self, shape: Shape) -> Shape {
        shape
    }

    /// Returns how many cases to run in parallel, or `None` for one per core.
    fn jobs(&self) -> Option<NonZero<usize>> {
        None
    }

    /// Returns counts of the faults that had an effect since the engine started, by label.
    fn totals(&self) -> Vec<(&'static str, u64)> {
        Vec::new()
    }

    /// Runs and checks a case of the named scenario. The case is given as TOML. The record may be
    /// empty unless `recording` is set. Any error in the run is reported as a verdict.
    fn judge(&self, scenario: &str, case: &str, recording: bool) -> (Outcome, Record);

    /// Like [`Engine::judge`], for an engine that needs the scenario itself and not just its name.
    fn judge_scenario(
        &self,
        scenario: &dyn AnyScenario,
        case: &str,
        recording: bool,
    ) -> (Outcome, Record) {
        self.judge(&scenario.name(), case, recording)
    }

    /// Runs and records a case.
    #[doc(hidden)]
    fn trace(&self, scenario: &dyn AnyScenario, case: &str, purpose: Purpose) -> Traced {
        match purpose {
            Purpose::StoryWithLogs => self.record_with_logs(scenario, case).into(),
            _ => self.judge_scenario(scenario, case, true).into(),
        }
    }

    /// Returns fingerprints of the external files that a case's run depends on, such as the
    /// programs that it starts. The keys are the files' paths.
    #[doc(hidden)]
    fn inputs(&self, _case: &str) -> BTreeMap<String, String> {
        BTreeMap::new()
    }

    /// Returns the external files that all runs so far have read.
    #[doc(hidden)]
    fn files_read(&self) -> std::collections::BTreeSet<std::path::PathBuf> {
        std::collections::BTreeSet::new()
    }

    /// Runs a case, and copies the files on a machine's disk into a directory. [`Disk`] selects the
    /// machine and the moment.
    #[doc(hidden)]
    fn export(&self, _case: &str, _disk: &Disk) -> Result<(), String> {
        Err("expected the case of a store, a service or a system".to_owned())
    }

    /// Runs and records a case when `RUST_LOG` is set. The record may include log lines, but the
    /// outcome must be the same as without them.
    fn record_with_logs(&self, scenario: &dyn AnyScenario, case: &str) -> (Outcome, Record) {
        self.judge_scenario(scenario, case, true)
    }
}

/// The files that [`Engine::export`] writes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Disk {
    /// The machine.
    pub node: node::NodeId,
    /// The crash after which the files are copied, counted from 1. `None` means the end of the run.
    pub crash: Option<usize>,
    /// The destination directory.
    pub to: std::path::PathBuf,
}
