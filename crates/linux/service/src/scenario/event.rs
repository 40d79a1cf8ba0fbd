//! What a trace event means to the shrinker, the scheduler and the narration.

use super::anchors::Insight;
use super::config::{Firing, LostWrite, Preemption};
use crate::evidence::Evidence;
use crate::narration::{Annotations, Meaning};
use explorer::simulator::RunResult;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use world::TraceEvent;
use world::parts::Syscall;

/// The typed payload of an event, for which the exhaustive [`TraceEvent`] has no field.
///
/// The rare kinds are boxed, because each event of a run has room for the largest.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum EventData {
    Syscall(Syscall),
    Preempt(Box<Preemption>),
    Buggify(Box<Firing>),
    LostWrite(Box<LostWrite>),
    Meaning(Meaning),
}

/// The payloads of a run's events, by their indices.
pub(crate) type Payloads = BTreeMap<usize, EventData>;

/// The contents of [`RunResult::data`].
#[derive(Default)]
pub(crate) struct RunData {
    pub(crate) payloads: Payloads,
    pub(crate) insight: Insight,
    pub(crate) evidence: Evidence,
    pub(crate) annotations: Annotations,
}

impl EventData {
    /// Iterates over the events of a run, each with its payload.
    pub(crate) fn of(run: &RunResult) -> impl Iterator<Item = (&TraceEvent, Option<&Self>)> {
        let payloads = run.data.downcast_ref::<RunData>().map(|data| &data.payloads);
        let events = run.record.events.iter().enumerate();
        events.map(move |(index, event)| (event, payloads.and_then(|all| all.get(&index))))
    }

    pub(crate) fn meaning(&self) -> Option<Meaning> {
        match self {
            Self::Preempt(_) => Some(Meaning::Preemption),
            Self::Meaning(meaning) => Some(*meaning),
            Self::Syscall(Syscall::Rename | Syscall::Unlink) => Some(Meaning::NameChange),
            Self::Syscall(_) | Self::Buggify(_) | Self::LostWrite(_) => None,
        }
    }
}
