//! The result of a run, whichever simulator has made it.

use super::outcome::{Outcome, Record};
use std::any::Any;
use std::collections::BTreeMap;
use std::rc::Rc;

/// The result of a run. All but its outcome and its data may be empty, unless the run is recorded.
pub struct RunResult {
    /// The outcome of the run.
    pub outcome: Outcome,
    /// The run's events.
    pub record: Record,
    /// Describes each way in which the run deviated from its case, other than the faults in
    /// [`Record::missed`].
    pub drift: Vec<String>,
    /// The event before each fault that is placed by a time or a count, by the fault's name.
    pub witnesses: BTreeMap<String, String>,
    /// The reason why the run's pass proves nothing, if the engine knows of one.
    pub unchecked: Option<String>,
    /// The work of its checker.
    pub checking: Checking,
    /// The simulator's own data, for its other methods.
    pub data: Rc<dyn Any>,
}

/// The work of a run's checker, if the simulator measures it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Checking {
    /// The steps that it has taken.
    pub steps: u64,
    /// Whether it has given up, and the run has shown nothing else that is wrong or unknown. A
    /// search counts such a case as a pass, so the simulator must count it as unchecked.
    pub is_undecided: bool,
}

impl From<(Outcome, Record)> for RunResult {
    fn from((outcome, record): (Outcome, Record)) -> Self {
        Self {
            outcome,
            record,
            drift: Vec::new(),
            witnesses: BTreeMap::new(),
            unchecked: None,
            checking: Checking::default(),
            data: Rc::new(()),
        }
    }
}

impl From<Outcome> for RunResult {
    fn from(outcome: Outcome) -> Self {
        (outcome, Record::default()).into()
    }
}
