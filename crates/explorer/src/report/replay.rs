//! Replays a saved case, and compares the result with its file.

use super::story;
use crate::case::erased::AnyCase;
use crate::case::inputs::Inputs;
use crate::case::repeat;
use crate::case::repro::{self, Repro, ReproError, Status};
use crate::case::runner::Runner;
use crate::run::engine::Traced;
use crate::run::outcome::{Outcome, Record};
use checkers::Verdict;
use serde::{Deserialize, Serialize};
use std::path::Path;
use world::{Edge, Fault, Place, TraceEvent};

/// How a replay compares with its file.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Replayed {
    /// The case fails with the saved signature.
    Reproduces,
    /// The case passes, and every fault that it lists was injected.
    Passes,
    /// The case no longer tests what it did, for this reason.
    Drifted(String),
}

/// The result of replaying a repro.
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
    /// The lines of the story.
    pub story: Vec<String>,
    /// Every event.
    pub events: Vec<TraceEvent>,
    /// The machines' names, for `events`.
    pub names: Vec<String>,
}

impl Replay {
    /// Checks the replay against the repro's status. An open repro must fail with its signature. A
    /// fixed one must pass with all of its faults injected, since passing would otherwise prove
    /// nothing.
    ///
    /// # Errors
    /// If the status does not match. The message says what to do.
    pub fn stands(&self, path: &Path) -> Result<(), String> {
        let shown = path.display();
        match (self.status, &self.replayed) {
            (_, Replayed::Drifted(why)) if self.is_nondeterministic() => {
                Err(format!("{shown}: {why}"))
            }
            (Status::Open, Replayed::Reproduces) | (Status::Fixed, Replayed::Passes) => Ok(()),
            (Status::Open, Replayed::Passes) => {
                Err(format!("{shown}: open, but it passes: set its status to \"fixed\""))
            }
            (Status::Fixed, Replayed::Reproduces) => {
                Err(format!("{shown}: fixed, but it fails: {}", self.outcome.verdict))
            }
            (_, Replayed::Drifted(why)) => Err(format!(
                "{shown}: drifted: {why}; `tribunal shrink --refit {shown}` refits its faults"
            )),
        }
    }

    /// Returns whether two runs of the case differed. [`Replayed::Drifted`] then says how.
    pub fn is_nondeterministic(&self) -> bool {
        matches!(&self.replayed, Replayed::Drifted(why) if why.starts_with(NONDETERMINISM))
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

const NONDETERMINISM: &str = "nondeterminism";

/// Replays a saved case. With `repeat`, a run that differs from the saved one is repeated, to tell
/// changed code from nondeterminism.
pub(crate) fn replay(
    runner: Runner<'_>,
    path: &Path,
    text: &str,
    repeat: bool,
) -> Result<Replay, ReproError> {
    let scenario = runner.scenario();
    let (repro, new) = repro::parse_migrated(scenario, path, text)?;
    let run = runner.with_logs().trace(&repro.case);
    let names = scenario.machine_names(&repro.case);
    let mut story = story::tell_run(runner, &run, &repro.case);
    let Traced { outcome, record, drift, .. } = run;
    if !new.is_empty() {
        story.push(format!(
            "  note     fields missing from the file were set to: {}",
            new.join(", ")
        ));
    }
    if let Some(saved) = Inputs::of(text) {
        story.extend(runner.inputs(&repro.case).changes_since(&saved));
    }
    let mut replayed = compare(&repro, &outcome, &record);
    if let (Replayed::Passes, Some(how)) = (&replayed, drift.first()) {
        replayed = Replayed::Drifted(how.clone());
    }
    if repro.status == Status::Fixed && outcome.verdict.is_violated() && repro.predates_engine() {
        story.push(
            "  note     the case was saved under an earlier simulated kernel, which may have \
             hidden this failure"
                .to_owned(),
        );
    }
    let as_saved = repro::hex(outcome.digest) == repro.digest
        && (replayed == Replayed::Reproduces) == (repro.status == Status::Open);
    if repeat
        && !as_saved
        && let Err(event) = repeat::check(runner, &repro.case, &outcome)
    {
        replayed = Replayed::Drifted(format!("{NONDETERMINISM}: two runs differ: {event}"));
    }
    Ok(Replay {
        status: repro.status,
        replayed,
        outcome,
        expected_digest: repro.digest,
        story,
        events: record.events,
        names,
    })
}

impl Replayed {
    /// Compares a verdict with the failure that a repro was saved for.
    #[doc(hidden)]
    pub fn of<C>(repro: &Repro<C>, verdict: &Verdict) -> Self {
        match verdict {
            Verdict::Violated(anomaly) if repro.matches(anomaly) => Self::Reproduces,
            Verdict::Violated(anomaly) => Self::Drifted(format!(
                "different signature: {}, expected {}",
                anomaly.signature(),
                repro.signature
            )),
            Verdict::Unknown(why) => Self::Drifted(format!("undecided: {why}")),
            Verdict::Holds if repro.status == Status::Open && repro.predates_engine() => {
                Self::Drifted(
                    "it was saved under an earlier simulated kernel, so its pass does not show \
                     that the bug is fixed"
                        .into(),
                )
            }
            Verdict::Holds => Self::Passes,
        }
    }
}

fn compare(repro: &Repro<AnyCase>, outcome: &Outcome, record: &Record) -> Replayed {
    match (Replayed::of(repro, &outcome.verdict), record.missed.first()) {
        (Replayed::Passes, Some(fault)) => Replayed::Drifted(format!(
            "fault {} ({}) finds no event at {}",
            fault.id,
            fault.kind.kind(),
            place(fault)
        )),
        (replayed, _) => replayed,
    }
}

/// Describes where a fault is placed.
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
