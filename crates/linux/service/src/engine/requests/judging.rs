//! The interface between the engine and a judge of `[requests]`.
//!
//! The body of such a test only logs what each command returns. Whether that log is correct depends
//! on other runs, so the engine hands the case to a [`Judge`], which asks for the logs that it
//! needs through [`Runs`]. The judge is in the crate `system`, and a Rust test does not compile it.

use crate::evidence::Fact;
use checkers::{Anomaly, Verdict};
use history::requests::{Damage, Entry, Serial};
use std::fmt::Debug;
use std::time::Duration;

/// A way to run one case.
#[derive(Clone, Copy, Debug)]
pub enum Run<'a> {
    /// The case as it is. A report shows this run, unless there is a [`LaterFailure`].
    Case,
    /// The case, with more time for the state to settle before it is read.
    Patient {
        /// The shapes of replies that no serial run gives. After a fault, such a reply is an
        /// unknown outcome, and is attempted again: a dead connection may cause an error in a 200.
        error_shapes: &'a [u64],
    },
    /// The case without its late reading, so that it repeats a request before anything expires.
    Prompt,
    /// The case's machines, with these requests in place of its calls and faults.
    Serial(&'a Serial),
}

/// The runs of one case.
pub trait Runs {
    /// Runs the case, and returns the commands that have ended.
    ///
    /// # Errors
    /// If the run has a verdict of its own, for example because a server has exited.
    fn log(&self, run: Run<'_>) -> Result<Vec<Entry>, Verdict>;

    /// Returns the name of the write whose scene the case is in, if it is from a journey.
    fn scene(&self) -> Option<&str>;

    /// Returns the name of the request of each of the case's calls.
    fn calls(&self) -> &[String];

    /// Identifies the start of the serial runs. Cases with the same id have the same serial runs.
    fn start_id(&self) -> u64;

    /// Returns whether the case has the start of the standard serial runs, and thus the same values
    /// from its setup.
    fn shares_start(&self) -> bool;
}

/// Decides whether the log of a case is correct.
pub trait Judge: Debug + Send + Sync {
    /// Judges one case.
    ///
    /// # Errors
    /// If no case of this system can be judged, because its serial runs (one request at a time,
    /// without faults) give no reliable expected results. For example, a request succeeds with one
    /// seed and is refused with another, so a mismatch would not prove a bug.
    fn judge(&self, runs: &dyn Runs) -> Result<Ruling, Verdict>;
}

/// A judge's decision on one case.
#[derive(Debug)]
pub struct Ruling {
    /// The verdict. If it holds, the engine still checks that the system has recovered.
    pub verdict: Verdict,
    /// When the first wrong result was complete. Nothing later can have caused the failure.
    pub decided_at: Option<Duration>,
    /// What the search's report should know about the case.
    pub facts: Vec<Fact>,
    /// How the case fails with more time, if that differs from the verdict.
    pub later: Option<LaterFailure>,
    /// What remains wrong after that time, if the case differs from the serial runs. The engine
    /// derives the failure's signature from it.
    pub damage: Option<Damage>,
}

/// The failure of a [`Run::Patient`]. It explains more than the first run's, which may only be due
/// to slowness: a payment that is still missing there may have been made twice here.
#[derive(Debug)]
pub struct LaterFailure {
    /// What is wrong.
    pub anomaly: Anomaly,
    /// As in [`Ruling`].
    pub decided_at: Duration,
    /// The argument of that run.
    pub error_shapes: Vec<u64>,
}

impl From<Verdict> for Ruling {
    fn from(verdict: Verdict) -> Self {
        Self { verdict, decided_at: None, facts: Vec::new(), later: None, damage: None }
    }
}
