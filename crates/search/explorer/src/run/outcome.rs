//! The results of one run.

use super::measure::Sample;
use checkers::Verdict;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use world::{Address, Drawn, EventKind, Fault, Faults, Origin, TraceEvent, Uses};

/// The result of a run.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Outcome {
    /// The scenario's verdict.
    pub verdict: Verdict,
    /// The digest of the trace.
    pub digest: u64,
    /// The virtual time at the end, in nanoseconds.
    pub ended_at: u64,
    /// The number of engine steps.
    pub steps: u64,
    /// The number of messages delivered.
    pub deliveries: u64,
    /// The number of operations started, and the number that succeeded.
    pub operations: (u32, u32),
    /// The reasons why operations failed, each with its count. Empty if any operation succeeded.
    #[serde(default)]
    pub errors: Vec<(String, u32)>,
    /// The fault kinds that had an effect.
    pub effective: Faults,
    /// The marks (named points in the protocol's code) that were reached, with their counts.
    pub marks: Vec<(Cow<'static, str>, u32)>,
    /// Whether the nodes used their clocks and disks.
    pub uses: Uses,
    /// The scenario's measurements, if the verdict holds.
    pub samples: Vec<Sample>,
}

impl Outcome {
    /// Creates the outcome of a case that could not be run.
    pub fn unknown(reason: String) -> Self {
        Self::of(Verdict::Unknown(reason))
    }

    /// Creates the outcome of a failed run that has no statistics.
    pub fn violated(
        checker: &'static str,
        class: &'static str,
        message: impl Into<String>,
    ) -> Self {
        Self::of(Verdict::violated(checker, class, message))
    }

    fn of(verdict: Verdict) -> Self {
        Self {
            verdict,
            digest: 0,
            ended_at: 0,
            steps: 0,
            deliveries: 0,
            operations: (0, 0),
            errors: Vec::new(),
            effective: Faults::NONE,
            marks: Vec::new(),
            uses: Uses::default(),
            samples: Vec::new(),
        }
    }
}

/// The details of a run, for traces and pages.
#[doc(alias = "trace")]
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Record {
    /// Every event.
    pub events: Vec<TraceEvent>,
    /// The message faults that happened, each as an explicit fault that would reproduce it.
    pub drawn: Vec<Drawn>,
    /// The faults that the case lists but that were never injected.
    pub missed: Vec<Fault>,
}

/// Returns the index of the event at which a fault was injected.
pub(crate) fn injection_event(events: &[TraceEvent], fault: &Fault) -> Option<usize> {
    let origin = Some(Origin::Fault(fault.id));
    events.iter().position(|event| event.what == EventKind::Fault && event.origin == origin)
}

/// Returns the address of the message that arrives or is dropped in this event.
pub(crate) fn address(event: &TraceEvent) -> Option<Address> {
    let (from, origin) = (event.peer?, event.origin?);
    Some(Address { from, to: event.node, origin, nth: event.nth })
}
