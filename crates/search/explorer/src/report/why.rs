//! The explanation of a failure: which calls and faults it needs, which passing run is most
//! similar, and at which step the failure becomes likely.

use super::trace::words::{operation, time};
use checkers::message::Field;
use checkers::{Anomaly, field};
use serde::{Deserialize, Serialize};
use world::{EventKind, TraceEvent};

/// The explanation of a failure.
#[doc(alias = "explanation")]
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Why {
    /// The violation.
    pub anomaly: Anomaly,
    /// Each operation and fault of the case, with the result of removing it.
    pub parts: Vec<Part>,
    /// The passing run that has the same operations as the failing run and shares the longest
    /// prefix with it. If there is none, a passing run with one operation removed.
    pub nearest: Option<Nearest>,
    /// For selected steps of the run, in order: how many random continuations from that step fail
    /// with the same signature.
    pub futures: Vec<Futures>,
    /// The step at which the share of failing continuations rises most, if it rises by at least a
    /// fifth.
    pub turning: Option<Turning>,
    /// Every event of the failing run.
    pub events: Vec<TraceEvent>,
    /// The machines' names, for events.
    pub names: Vec<String>,
}

/// An operation or a fault of a case.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Part {
    /// A description.
    pub what: String,
    /// How the run ends without this part.
    pub without: Without,
}

/// How the run ends when one part of its case is removed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Without {
    /// The run passes, so the part is required.
    Passes,
    /// The run fails with the same signature, so the part is not required.
    Same,
    /// The run fails with another signature, or is undecided.
    Otherwise(String),
    /// The part cannot be removed on its own, so that was not tried.
    Impossible,
}

/// A passing run that is close to the failing one.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Nearest {
    /// How its case differs.
    pub change: String,
    /// The index of the first event that differs.
    pub first: usize,
    /// Every event of the run.
    pub events: Vec<TraceEvent>,
}

/// Random continuations of a run from one step.
#[doc(alias = "continuations")]
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Futures {
    /// The number of steps before they start.
    pub step: u64,
    /// How many events had happened by then.
    pub events: usize,
    /// How many fail with the same signature.
    pub failed: u32,
    /// How many were tried.
    pub tried: u32,
}

/// The decisive step, after which the failure becomes much more likely.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Turning {
    /// The continuations from before the step.
    pub before: Futures,
    /// The continuations from after the step.
    pub after: Futures,
}

impl Futures {
    /// Returns the share of the continuations that fail, from 0 to 1.
    pub(crate) fn share(self) -> f64 {
        f64::from(self.failed) / f64::from(self.tried.max(1))
    }
}

impl Why {
    /// Returns the lines that list the calls and faults that the failure needs.
    pub fn needs(&self) -> Vec<Field> {
        let needed = self.parts.iter().filter(|part| part.without == Without::Passes);
        let mut lines: Vec<_> = needed.map(|part| field!("", "  {}", part.what)).collect();
        if !lines.is_empty() {
            lines.insert(
                0,
                field!("needs", "each of these: without any one of them the run passes"),
            );
        }
        lines
    }

    /// Returns the lines that say when the failure became certain, and after which fault and call.
    pub fn certainty(&self) -> Vec<Field> {
        let Some(Turning { before, after }) = self.turning else {
            let always = self.futures.iter().all(|future| future.failed == future.tried);
            let line = "from the start: all continuations fail, with no generated fault";
            let is_certain = always && !self.futures.is_empty();
            return if is_certain { vec![field!("certain", "{line}")] } else { Vec::new() };
        };

        let past = &self.events[..after.events.min(self.events.len())];
        let mut lines = vec![field!(
            "certain",
            "at {}: {} of {} continuations without further faults fail, and {} of {} \
             just before",
            time(past.last().map_or(0, |event| event.at)),
            after.failed,
            after.tried,
            before.failed,
            before.tried
        )];

        let describe = |event: &TraceEvent, text: &str| {
            let name = self.names.get(event.node.index()).map_or("", String::as_str);
            format!("{}, {name}: {text}", time(event.at))
        };
        if let Some(fault) = last_fault(past) {
            lines.push(field!("", "  after the fault  {}", describe(fault, &fault.text)));
        }
        if let Some(call) = past.iter().rfind(|event| event.what == EventKind::Invoke) {
            let ends = [EventKind::Ok, EventKind::Fail, EventKind::Info];
            let has_ended =
                past.iter().any(|event| event.origin == call.origin && ends.contains(&event.what));
            let relation = if has_ended { "after the call " } else { "during the call" };
            let call = describe(call, &operation(&self.events, &call.text));
            lines.push(field!("", "  {relation}  {call}"));
        }
        lines
    }
}

/// Returns the event that injects the last fault. A fault's later events only report its damage.
pub fn last_fault(events: &[TraceEvent]) -> Option<&TraceEvent> {
    let last = events.iter().rfind(|event| event.what == EventKind::Fault)?;
    if last.origin.is_none() {
        return Some(last);
    }

    let is_same = |event: &&TraceEvent| event.what == last.what && event.origin == last.origin;
    events.iter().find(is_same)
}
