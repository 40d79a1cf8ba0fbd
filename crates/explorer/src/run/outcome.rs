//! The results of one run.

use super::measure::Sample;
use checkers::Verdict;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use world::{Address, Drawn, Fault, Faults, TraceEvent, Uses};

/// The result of a run.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Outcome {
    /// The scenario's verdict.
    pub verdict: Verdict,
    /// The digest of its trace.
    pub digest: u64,
    /// Virtual nanoseconds at its end.
    pub ended_at: u64,
    /// Steps of the engine.
    pub steps: u64,
    /// Messages that arrived.
    pub deliveries: u64,
    /// Operations begun, and those that took effect.
    pub operations: (u32, u32),
    /// Where no operation took effect: why not, each reason counted.
    #[serde(default)]
    pub errors: Vec<(String, u32)>,
    /// Fault kinds that changed what happened.
    pub effective: Faults,
    /// The marks that were reached, with their counts.
    pub marks: Vec<(Cow<'static, str>, u32)>,
    /// What nodes made use of.
    pub uses: Uses,
    /// What was measured, if it holds.
    pub samples: Vec<Sample>,
}

impl Outcome {
    /// The outcome of a case that was not run.
    pub fn unknown(reason: String) -> Self {
        Self::of(Verdict::Unknown(reason))
    }

    /// The outcome of a failed run for which there are no statistics.
    pub fn violated(
        checker: &'static str,
        class: &'static str,
        message: impl Into<String>,
    ) -> Self {
        Self::of(Verdict::violated(checker, class, message))
    }

    /// A verdict, and nothing else.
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

/// The details of a run, for stories and pages.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Record {
    /// Every event.
    pub events: Vec<TraceEvent>,
    /// The random fates, as placed faults.
    pub drawn: Vec<Drawn>,
    /// Placed faults that found nothing to strike.
    pub missed: Vec<Fault>,
}

/// The address of a message that arrives, or does not.
pub(crate) fn address(event: &TraceEvent) -> Option<Address> {
    let (from, origin) = (event.peer?, event.origin?);
    Some(Address { from, to: event.node, origin, nth: event.nth })
}
