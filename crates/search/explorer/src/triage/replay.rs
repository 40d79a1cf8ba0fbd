//! Replays a saved case, and compares the result with its file.

use crate::case::context::Context;
use crate::case::erased::AnyCase;
use crate::case::repeat;
use crate::case::repro::{self, Repro, ReproError, Status};
use crate::case::runner::Runner;
use crate::report::describe::repro_of;
use crate::report::replayed::{Checked, NONDETERMINISM, OTHER_PROCESSOR, Replay, Replayed};
use crate::report::story;
use crate::run::outcome::Outcome;
use crate::run::traced::Traced;
use checkers::Verdict;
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
    let (repro, new) = repro::parse_migrated(runner.scenario(), path, text)?;
    let run = runner.with_logs().trace(&repro.case);
    let (saved, context) = (Context::of(text), runner.context(&repro.case, &run));
    let mut notes = Vec::from_iter((!new.is_empty()).then(|| {
        format!("  note     fields missing from the file were set to: {}", new.join(", "))
    }));
    notes.extend(context.describe_changes(&saved));
    let (mut replayed, mut drifted) = (Replayed::of(&repro, &run.outcome.verdict), None);
    if replayed == Replayed::Passes
        && let Some(how) = drift(&run).or_else(|| context.drift_since(&saved).next())
    {
        // If the fix itself may have removed the event, its absence is only worth a note.
        match repro.status == Status::Fixed && runner.properties().has_unstable_events {
            true => drifted = Some(how),
            false => replayed = Replayed::Drifted(how),
        }
    }
    notes.extend(drifted.iter().map(|how| format!("  note     {how}")));
    notes.extend(run.unchecked.iter().map(|why| format!("  unchecked  {why}")));
    let verdict = &run.outcome.verdict;
    if repro.status == Status::Fixed && verdict.is_violated() && repro.predates_engine() {
        let note = "the case was saved under an earlier simulated kernel, which may have hidden \
                    this failure";
        notes.push(format!("  note     {note}"));
    }
    let as_saved = repro::hex(run.outcome.digest) == repro.digest
        && (replayed == Replayed::Reproduces) == (repro.status == Status::Open);
    let mut searches =
        verdict.holds() && (repro.status == Status::Open || context.has_own_changes(&saved));
    if repeat
        && !as_saved
        && let Err(event) = repeat::check(runner, &repro.case, &run.outcome)
    {
        replayed = Replayed::Drifted(format!("{NONDETERMINISM}: two runs differ: {event}"));
        searches = false;
    }
    let key = format!("{text}{}{}", context.to_text(), run.outcome.digest);
    let (tried, found) = search(runner, &repro, &run, &key, if searches { limit } else { 0 });
    let (mut case, mut run, mut neighbor) = (repro.case, run, None);
    if let Some((change, similar, failed)) = found {
        notes.push(format!("  nearby   the case passes, but similar case {tried} fails: {change}"));
        (neighbor, replayed) = (repro_of(runner, &similar, &failed), Replayed::Reproduces);
        (case, run) = (similar, failed);
    } else if tried > 0 {
        let cases = story::plural(tried, "similar case");
        notes.push(format!("  nearby   {cases} did not have this failure either"));
    }

    // Other machine code takes other paths, so there a pass does not show that the bug is gone.
    if repro.status == Status::Open
        && run.outcome.verdict.holds()
        && let Some(processor) = context.other_processor(&saved)
    {
        let why = format!("{OTHER_PROCESSOR}, and only a pass on {processor} shows a fix");
        replayed = Replayed::Drifted(why.clone());
        run.unchecked = Some(why);
    }

    let replay = Replay {
        status: repro.status,
        replayed,
        expected_digest: repro.digest,
        story: [story::tell_run(runner, &run, &case), notes].concat(),
        names: runner.scenario().machine_names(&case),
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

/// Runs a case's neighbors until one has the saved failure. Returns their number, and that one with
/// its change and its cold run. Those that have already passed under this `key` do not run again.
fn search(
    runner: Runner<'_>,
    repro: &Repro<AnyCase>,
    run: &Traced,
    key: &str,
    limit: usize,
) -> (usize, Option<(String, AnyCase, Traced)>) {
    let fails =
        |outcome: &Outcome| outcome.verdict.anomaly().is_some_and(|anomaly| repro.matches(anomaly));
    let (scenario, mut tried) = (runner.scenario(), 0);
    let neighbors = if limit > 0 { scenario.neighbors(&repro.case, run) } else { Vec::new() };
    let engine = runner.engine().filter(|_| !neighbors.is_empty());
    let mut passed = engine.as_ref().map_or(0, |engine| engine.passed_neighbors(key));
    for (change, case) in
        neighbors.into_iter().filter(|neighbor| scenario.can_run(&neighbor.1)).take(limit)
    {
        tried += 1;
        if tried <= passed {
            continue;
        }
        let outcome = runner.for_shrinking().judge(&case);
        let is_decided = !matches!(outcome.verdict, Verdict::Unknown(_));
        if let Some(engine) =
            engine.as_ref().filter(|_| is_decided && !fails(&outcome) && tried == passed + 1)
        {
            passed = tried;
            engine.keep_passed_neighbors(key, passed);
        }
        if fails(&outcome) {
            let run = runner.with_logs().trace(&case);
            if fails(&run.outcome) {
                return (tried, Some((change, case, run)));
            }
        }
    }
    (tried, None)
}

/// Describes the first way in which a run has not done what its case says.
fn drift(run: &Traced) -> Option<String> {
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
    }
}
