//! Mutants that a scenario defines itself. Each runs the scenario's usual cases on nodes that
//! deliberately break one rule of the protocol.
//!
//! A case names its mutant, so only the run itself differs. Searches, shrinking and saved cases
//! need no special handling.

use super::outcome::{Outcome, Record};
use super::shape::Expected;
use super::watch::Watch;
use world::Case;

/// A mutant that a scenario defines itself: its protocol with one rule broken.
#[doc(alias = "mutant")]
pub struct Planted<Op, Config> {
    /// The name used in commands and files. It must be a single identifier.
    pub id: &'static str,
    /// A one-line description.
    pub about: String,
    /// The verdict that a search should reach. For a harmless change that serves as a control, this
    /// is `Holds`.
    pub expected: Expected,
    pub(crate) run: Option<Run<Op, Config>>,
}

pub(crate) type Run<Op, Config> =
    Box<dyn Fn(&Case<Op, Config>, Watch<'_>) -> (Outcome, Record) + Send + Sync>;

impl<Op: 'static, Config: 'static> Planted<Op, Config> {
    /// Creates a mutant that this build can list but not run.
    pub fn unbuilt(id: &'static str, about: String, expected: Expected) -> Self {
        Self { id, about, expected, run: None }
    }

    /// Returns whether this build can run the mutant.
    pub fn is_built(&self) -> bool {
        self.run.is_some()
    }

    pub(crate) fn run(&self, case: &Case<Op, Config>, watch: Watch<'_>) -> (Outcome, Record) {
        match &self.run {
            Some(run) => run(case, watch),
            None => {
                let reason = format!("this build does not include the mutant {}", self.id);
                (Outcome::unknown(reason), Record::default())
            }
        }
    }
}

/// Returns the error for a case that names an unknown mutant.
pub(crate) fn unknown_mutant(scenario: &str, id: &str) -> String {
    format!("{scenario} has no mutant {id:?}")
}
