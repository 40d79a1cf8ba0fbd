//! The result of a replay, and what it means for the status of its saved case.
//!
//! A *neighbor* is a slightly changed copy of a saved case, which may still reach the case's bug
//! after the code has changed.

use crate::case::context::ChangedInputs;
use crate::case::repro::{self, Repro, Status};
use crate::run::outcome::Outcome;
use checkers::Verdict;
use serde::{Deserialize, Serialize};
use std::path::Path;
use world::TraceEvent;

/// How a replay compares with its file.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Replayed {
    /// The case fails with the saved signature.
    Reproduces,
    /// The case passes, and every fault that it lists was injected.
    Passes,
    /// The case no longer tests what it did, for this reason.
    Drifted(Drift),
}

/// The reason why a case no longer tests what it did.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error, Serialize, Deserialize)]
pub enum Drift {
    /// The code or the simulation has changed, with this effect. A refit may repair the case.
    #[error("{0}")]
    Changed(String),
    /// Two runs of the case differ, first at this event.
    #[error("nondeterminism: two runs differ: {0}")]
    Nondeterminism(String),
    /// The case is open and passes, but was saved on this other processor architecture.
    #[error("it is from another processor, and only a pass on {0} shows a fix")]
    OtherProcessor(String),
}

/// The result of replaying a saved case.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Replay {
    /// The status in the file.
    pub status: Status,
    /// How the run compares with the file.
    pub replayed: Replayed,
    /// The outcome of the run.
    pub outcome: Outcome,
    /// The digest in the file.
    pub expected_digest: String,
    /// The lines of the trace.
    pub story: Vec<String>,
    /// The index in `events` of the event that each line of the trace describes, if any.
    #[serde(default)]
    pub links: Vec<Option<usize>>,
    /// Every event.
    pub events: Vec<TraceEvent>,
    /// The machines' names, for `events`.
    pub names: Vec<String>,
    /// How many of the machines are servers. They come before the clients.
    pub servers: usize,
    /// The inputs that differ from the saved ones.
    #[serde(default)]
    pub changed: ChangedInputs,
}

/// A replay, and the search among the case's neighbors that follows if it passes on changed code.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Checked {
    /// The replay of the neighbor that fails with the saved signature, if there is one. Otherwise,
    /// the replay of the case itself.
    pub replay: Replay,
    /// The number of neighbors that were run.
    pub tried: usize,
    /// The failing neighbor, if any, as the text of a saved case with the status `open`.
    pub neighbor: Option<String>,
    /// The reason why a fixed case no longer tests what it did, if it has drifted but passes.
    pub drift: Option<String>,
    /// The `witnesses` and `inputs` tables that would follow the case if it were saved now.
    pub tables: String,
    /// The reason why the case's pass proves nothing, if there is one.
    #[serde(default)]
    pub unchecked: Option<String>,
}

impl From<Replay> for Checked {
    fn from(replay: Replay) -> Self {
        Self {
            replay,
            tried: 0,
            neighbor: None,
            drift: None,
            tables: String::new(),
            unchecked: None,
        }
    }
}

impl Replay {
    /// Checks the replay against the saved case's status. An open case must fail with its
    /// signature. A fixed one must pass with all of its faults injected, since passing would
    /// otherwise prove nothing.
    ///
    /// # Errors
    /// If the status does not match. The message says what to do.
    pub fn stands(&self, path: &Path) -> Result<(), String> {
        self.stands_for(path, "tribunal")
    }

    /// Like [`Replay::stands`], for a user who starts the command line with `program`.
    pub fn stands_for(&self, path: &Path, program: &str) -> Result<(), String> {
        let shown = path.display();
        let mark = format!("If you have fixed its bug, run `{program} mark-fixed {shown}`");
        match (self.status, &self.replayed) {
            // Do not suggest `--refit`, which cures neither nondeterminism nor a processor change.
            (_, Replayed::Drifted(why @ (Drift::Nondeterminism(_) | Drift::OtherProcessor(_)))) => {
                Err(format!("{shown}: {why}"))
            }
            (Status::Open, Replayed::Reproduces) | (Status::Fixed, Replayed::Passes) => Ok(()),
            (Status::Open, Replayed::Passes) => {
                let why = self.explain_pass(&mark);
                Err(format!("{shown}: open, but it passes, {why}"))
            }
            (Status::Fixed, Replayed::Reproduces) => {
                Err(format!("{shown}: fixed, but it fails: {}", self.outcome.verdict))
            }
            (status, Replayed::Drifted(why)) => {
                let refit = format!("`{program} shrink --refit {shown}` refits it");
                let may_be_fixed = status == Status::Open && self.outcome.verdict.holds();
                let mark = if may_be_fixed { format!(". {mark}") } else { String::new() };
                Err(format!("{shown}: drifted: {why}; {refit}{mark}"))
            }
        }
    }

    /// Says why an open case may pass, and what to do. `mark` is the advice to mark it as fixed,
    /// which is left out if only environment variables have changed.
    fn explain_pass(&self, mark: &str) -> String {
        let changes = self.changed.variables.join("; ");
        if changes.is_empty() {
            format!("which any change can cause. {mark}")
        } else if self.changed.has_others {
            format!("and {changes}. {mark}")
        } else {
            format!("and {changes}. Restore that to see the failure again")
        }
    }

    /// Returns whether two runs of the case differed. [`Replayed::Drifted`] then says how.
    pub fn is_nondeterministic(&self) -> bool {
        matches!(self.replayed, Replayed::Drifted(Drift::Nondeterminism(_)))
    }

    /// Returns a note if the digest differs from the saved one. This is informational: only the
    /// verdict decides.
    pub fn note(&self) -> Option<String> {
        let digest = repro::hex(self.outcome.digest);
        (digest != self.expected_digest).then(|| {
            format!("digest {digest}, saved as {}: this is a different run", self.expected_digest)
        })
    }
}

/// The reason why an open case has drifted if it passes, and an older simulation has written it.
const OLDER_SIMULATION: &str =
    "it was saved under an older simulation, so its pass does not show that the bug is fixed";

impl Replayed {
    /// Returns the result for a case that has drifted, because of [`Drift::Changed`].
    pub fn changed(how: impl Into<String>) -> Self {
        Self::Drifted(Drift::Changed(how.into()))
    }

    /// Compares a verdict with the failure that a case was saved for.
    pub fn of<C>(repro: &Repro<C>, verdict: &Verdict) -> Self {
        match verdict {
            Verdict::Violated(anomaly) if repro.matches(anomaly) => Self::Reproduces,
            Verdict::Violated(anomaly) => Self::changed(format!(
                "different signature: {}, expected {}",
                anomaly.signature(),
                repro.signature
            )),
            Verdict::Unknown(why) => Self::changed(format!("undecided: {why}")),
            Verdict::Holds if repro.status == Status::Open && repro.is_older() => {
                Self::changed(OLDER_SIMULATION)
            }
            Verdict::Holds => Self::Passes,
        }
    }
}
