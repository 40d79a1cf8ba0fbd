//! Replays a saved case, and compares the result with its file.
//!
//! A case has *drifted* if it no longer tests what it did, for example because one of its faults
//! finds no event. A *neighbor* is a slightly changed copy of a case. A change to the code can make
//! a case miss its bug without fixing it, so the neighbors of a case that passes are tried too.

use crate::case::context::Context;
use crate::case::erased::AnyCase;
use crate::case::repeat;
use crate::case::repro::{self, Repro, ReproError, Status};
use crate::case::runner::Runner;
use crate::report::describe::repro_of;
use crate::report::replayed::{Checked, Drift, Replay, Replayed};
use crate::report::trace;
use crate::run::outcome::Outcome;
use crate::run::result::RunResult;
use crate::run::watch::Purpose;
use checkers::message::Field;
use checkers::{Verdict, field};
use std::fs;
use std::path::Path;
use world::parts::fault_word;
use world::{Edge, Fault, Place};

/// The most neighbors of one saved case to try.
pub const MAX_NEIGHBORS: usize = 64;

/// Replays a saved case. With `repeat`, a run that differs from the saved one is repeated, to tell
/// changed code from nondeterminism.
pub(crate) fn replay(
    runner: Runner<'_>,
    path: &Path,
    text: &str,
    repeat: bool,
) -> Result<Replay, ReproError> {
    check(runner, path, text, repeat, 0).map(|checked| checked.replay)
}

/// Like [`replay`], and then tries at most `limit` neighbors of a case that passes on changed code.
pub(crate) fn check(
    runner: Runner<'_>,
    path: &Path,
    text: &str,
    repeat: bool,
    limit: usize,
) -> Result<Checked, ReproError> {
    let (repro, filled_in) = repro::parse_migrated(runner.scenario(), path, text)?;
    let mut run = runner.with_logs().trace(&repro.case);
    let saved = Context::of(text);
    let context = runner.context(&repro.case, &run);

    // A pass proves nothing if the case has drifted. The exception is a fixed case on an engine
    // with unstable events: the fix itself may have removed a fault's event, so the drift only gets
    // a note.
    let mut replayed = Replayed::of(&repro, &run.outcome.verdict);
    let mut drifted = None;
    if replayed == Replayed::Passes
        && let Some(how) = drift(&run).or_else(|| context.drift_since(&saved).next())
    {
        if repro.status == Status::Fixed && runner.properties.has_unstable_events {
            drifted = Some(how);
        } else {
            replayed = Replayed::changed(how);
        }
    }
    let mut notes = notes(&run, &filled_in, context.describe_changes(&saved), drifted.as_deref());

    let as_saved = repro::hex(run.outcome.digest) == repro.digest
        && (replayed == Replayed::Reproduces) == (repro.status == Status::Open);
    let may_miss_bug = run.outcome.verdict.holds()
        && (repro.status == Status::Open || context.has_own_changes(&saved));
    let mut limit = if may_miss_bug { limit } else { 0 };
    if repeat
        && !as_saved
        && let Err(event) = repeat::check(runner, &repro.case, &run.outcome)
    {
        replayed = Replayed::Drifted(Drift::Nondeterminism(event));
        limit = 0;
    }

    // A neighbor that has the saved failure is reported in place of the case.
    let key = format!("{text}{}{}", context.to_text(), run.outcome.digest);
    let Neighbors { tried, failing } = try_neighbors(runner, &repro, &run, &key, limit);
    let mut case = repro.case;
    let mut neighbor = None;
    if let Some(failing) = failing {
        let change = failing.change;
        notes.push(field!("nearby", "the case passes, but similar case {tried} fails: {change}"));
        neighbor = repro_of(runner, &failing.case, &failing.run);
        replayed = Replayed::Reproduces;
        case = failing.case;
        run = failing.run;
    } else if tried > 0 {
        let cases = trace::plural(tried, "similar case");
        notes.push(field!("nearby", "{cases} did not have this failure either"));
    }

    // Code for another architecture takes different paths, so a pass there does not prove a fix.
    if repro.status == Status::Open
        && run.outcome.verdict.holds()
        && let Some(processor) = context.other_processor(&saved)
    {
        let why = Drift::OtherProcessor(processor.to_owned());
        run.unchecked = Some(why.to_string());
        replayed = Replayed::Drifted(why);
    }

    let mut story = trace::tell_run(runner, &run, &case);
    story.extend(notes.iter().map(Field::to_string));
    let replay = Replay {
        status: repro.status,
        replayed,
        expected_digest: repro.digest,
        story: story.lines,
        links: story.links,
        changed: context.changed_inputs(&saved),
        names: runner.scenario().machine_names(&case),
        servers: case.nodes.len(),
        outcome: run.outcome,
        events: run.record.events,
    };
    Ok(Checked {
        replay,
        tried,
        neighbor,
        drift: drifted,
        tables: context.to_text(),
        unchecked: run.unchecked,
    })
}

/// Returns the lines below a replay's trace that say what differs from the saved run.
fn notes(
    run: &RunResult,
    filled_in: &[String],
    changed_inputs: Vec<Field>,
    drift: Option<&str>,
) -> Vec<Field> {
    let mut notes = Vec::new();
    if !filled_in.is_empty() {
        let fields = filled_in.join(", ");
        notes.push(field!("note", "fields missing from the file were set to: {fields}"));
    }
    notes.extend(changed_inputs);
    notes.extend(drift.map(|how| field!("note", "{how}")));
    notes.extend(run.unchecked.iter().map(|why| field!("unchecked", "{why}")));
    notes
}

/// The result of trying a case's neighbors.
struct Neighbors {
    /// The number of neighbors tried, including those skipped because they are known to pass.
    tried: usize,
    failing: Option<FailingNeighbor>,
}

/// A neighbor that has the saved failure.
struct FailingNeighbor {
    /// How it differs from the saved case.
    change: String,
    case: AnyCase,
    run: RunResult,
}

/// Runs a case's neighbors in order, until one has the saved failure. A file named after `key` says
/// how many leading neighbors have passed, so that later commands skip them.
fn try_neighbors(
    runner: Runner<'_>,
    repro: &Repro<AnyCase>,
    run: &RunResult,
    key: &str,
    limit: usize,
) -> Neighbors {
    let scenario = runner.scenario();
    let neighbors =
        if limit > 0 { runner.simulator.neighbors(&repro.case, run) } else { Vec::new() };
    if neighbors.is_empty() {
        return Neighbors { tried: 0, failing: None };
    }

    let fails =
        |outcome: &Outcome| outcome.verdict.anomaly().is_some_and(|anomaly| repro.matches(anomaly));
    let file = runner.simulator.neighbors_file(key);
    let cached = file.as_ref().and_then(|file| fs::read_to_string(file).ok()?.parse().ok());
    let mut passed = cached.unwrap_or(0);
    let mut tried = 0;

    let runnable = neighbors.into_iter().filter(|(_, case)| scenario.can_run(case));
    for (change, case) in runnable.take(limit) {
        tried += 1;
        if tried <= passed {
            continue;
        }

        let outcome = runner.with(Purpose::Shrinking).judge(&case);
        let is_decided = !matches!(outcome.verdict, Verdict::Unknown(_));
        if fails(&outcome) {
            // That run may have started from a snapshot, so confirm it with one from the start.
            let run = runner.with_logs().trace(&case);
            if fails(&run.outcome) {
                return Neighbors { tried, failing: Some(FailingNeighbor { change, case, run }) };
            }
        } else if is_decided
            && tried == passed + 1
            && let Some(file) = &file
        {
            passed = tried;
            // Ignore a failure: without the file, the neighbors only run again.
            _ = file.parent().map(fs::create_dir_all);
            _ = fs::write(file, passed.to_string());
        }
    }
    Neighbors { tried, failing: None }
}

/// Describes the first way in which a run deviated from its case, such as a fault that found no
/// event. Returns `None` if the run followed its case.
fn drift(run: &RunResult) -> Option<String> {
    let missed = |fault: &Fault| {
        let kind = fault_word(fault.kind.kind().name());
        format!("fault {} ({kind}) finds no event at {}", fault.id, place(fault))
    };
    run.drift.first().cloned().or_else(|| run.record.missed.first().map(missed))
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
        Place::AfterCall { call, delay } => format!("{delay:?} after call {call}"),
        other => format!("{other:?}"),
    }
}
