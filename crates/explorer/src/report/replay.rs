//! A saved case, run again and compared with its file.

use super::story;
use crate::case::erased::AnyCase;
use crate::case::repro::{self, Repro, ReproError, Status};
use crate::case::runner::Runner;
use crate::run::outcome::{Outcome, Record};
use checkers::Verdict;
use std::path::Path;
use world::{Edge, Fault, Place, TraceEvent};

/// How a replay compares with its file.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Replayed {
    /// It fails, with the file's signature.
    Reproduces,
    /// It holds, and every placed fault found its event.
    Passes,
    /// It says something else, and why.
    Drifted(String),
}

/// A repro, run again.
#[derive(Clone, Debug)]
pub struct Replay {
    /// What its file says of it.
    pub status: Status,
    /// How it compares.
    pub replayed: Replayed,
    /// What it came to.
    pub outcome: Outcome,
    /// The digest that the file names.
    pub expected_digest: String,
    /// What happened, in columns.
    pub story: Vec<String>,
    /// Every event.
    pub events: Vec<TraceEvent>,
    /// The machines' names, for `events`.
    pub names: Vec<String>,
}

impl Replay {
    /// Whether it is as its status says: an open one fails with its signature, a fixed one holds
    /// and every placed fault finds its event, or it would be green for nothing.
    ///
    /// # Errors
    /// Says what is otherwise, and what to do about it.
    pub fn stands(&self, path: &Path) -> Result<(), String> {
        let shown = path.display();
        match (self.status, &self.replayed) {
            (Status::Open, Replayed::Reproduces) | (Status::Fixed, Replayed::Passes) => Ok(()),
            (Status::Open, Replayed::Passes) => {
                Err(format!("{shown}: open, but it passes: set its status to \"fixed\""))
            }
            (Status::Fixed, Replayed::Reproduces) => {
                Err(format!("{shown}: fixed, but it fails: {}", self.outcome.verdict))
            }
            (_, Replayed::Drifted(why)) => Err(format!(
                "{shown}: drifted: {why}; `tribunal shrink --refit {shown}` places its faults again"
            )),
        }
    }

    /// What to note where the run is not the one that was saved, event for event: the code has
    /// changed since. The verdict decides, and this does not.
    pub fn note(&self) -> Option<String> {
        let digest = repro::hex(self.outcome.digest);
        (digest != self.expected_digest).then(|| {
            format!("digest {digest}, saved as {}: the code has changed", self.expected_digest)
        })
    }
}

/// Runs a saved case again.
pub(crate) fn replay(runner: Runner<'_>, path: &Path, text: &str) -> Result<Replay, ReproError> {
    let scenario = runner.scenario();
    let (repro, new) = repro::parse_grown(scenario, path, text)?;
    let (outcome, record) = runner.record(&repro.case);
    let names = scenario.machine_names(&repro.case);
    let mut story =
        story::tell_without(scenario.shape().noise, &record, &repro.case.faults, &names);
    if !new.is_empty() {
        story.push(format!("  note     not in the file, and taken as: {}", new.join(", ")));
    }
    Ok(Replay {
        status: repro.status,
        replayed: compare(&repro, &outcome, &record),
        outcome,
        expected_digest: repro.digest,
        story,
        events: record.events,
        names,
    })
}

fn compare(repro: &Repro<AnyCase>, outcome: &Outcome, record: &Record) -> Replayed {
    let expected = &repro.signature;
    match &outcome.verdict {
        Verdict::Violated(anomaly) if anomaly.signature() == *expected => Replayed::Reproduces,
        Verdict::Violated(anomaly) => Replayed::Drifted(format!(
            "another signature: {}, expected {expected}",
            anomaly.signature()
        )),
        Verdict::Unknown(why) => Replayed::Drifted(format!("undecided: {why}")),
        Verdict::Holds => match record.missed.first() {
            None => Replayed::Passes,
            Some(fault) => Replayed::Drifted(format!(
                "fault {} ({}) finds no event at {}",
                fault.id,
                fault.kind.kind(),
                place(fault)
            )),
        },
    }
}

/// A place in words.
pub(crate) fn place(fault: &Fault) -> String {
    match &fault.place {
        Place::At(at) => format!("{at:?}"),
        Place::Effect { edge, node, effect, nth, .. } => {
            let edge = match edge {
                Edge::Before => "before",
                Edge::During => "during",
                Edge::After => "after",
            };
            format!("{edge} {effect} number {nth} of {node}")
        }
        Place::Message(address) => format!(
            "message {} of {} from {} to {}",
            address.nth, address.origin, address.from, address.to
        ),
        Place::Call(call) => format!("call {call}"),
    }
}
