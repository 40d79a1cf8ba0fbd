//! Checks that a case runs the same way every time, and describes how two runs differ.

use super::erased::AnyCase;
use super::runner::Runner;
use crate::run::outcome::{Outcome, Record};
use crate::run::watch::Purpose;
use checkers::{Anomaly, Verdict};
use std::time::Duration;
use world::TraceEvent;

/// How many times a short run on the heap engine is repeated. With 8 repeats, a run that depends on
/// the random iteration order of a two-element set escapes detection only once in 256 times.
const REPEATS: u32 = 8;
/// The maximum number of steps in a short run. A longer run is repeated only once.
const SHORT_STEPS: u64 = 100_000;

/// Returns whether a run can be checked by repeating it. A livelock can be repeated only on the
/// heap engine, because other engines end it with a wall-clock timeout.
pub(crate) fn is_repeatable(runner: Runner<'_>, outcome: &Outcome) -> bool {
    let is_livelock = outcome.verdict.anomaly().is_some_and(|found| found.class == "livelock");
    let is_timed_out = is_livelock && !runner.is_heap();
    runner.properties.is_deterministic && !is_timed_out && !is_aborted(runner, outcome)
}

/// Returns whether an engine has given up on a run, which then has no trace to compare. A case
/// that takes about as long as its deadline may finish in one run and not in the next.
pub(crate) fn is_aborted(runner: Runner<'_>, outcome: &Outcome) -> bool {
    let is_unknown = matches!(outcome.verdict, Verdict::Unknown(_));
    !runner.is_heap() && is_unknown && outcome.digest == 0
}

/// Returns whether two runs have the same digest and the same kind of verdict.
pub(crate) fn agree(one: &Outcome, other: &Outcome) -> bool {
    one.digest == other.digest && kind(&one.verdict) == kind(&other.verdict)
}

fn kind(verdict: &Verdict) -> (bool, Option<String>) {
    (verdict.holds(), verdict.anomaly().map(Anomaly::signature))
}

/// Compares the run in which the search made a case with the case's replay.
///
/// # Errors
/// If they differ. The message describes the difference.
pub(crate) fn check_replay(
    runner: Runner<'_>,
    case: &AnyCase,
    first: &Outcome,
    replay: &Outcome,
) -> Result<(), String> {
    // A scheduler adds a few steps, so a run that hits the engine's limits ends at another event.
    // Such a run does not pass, and its replay is reported.
    let fails_alike = !first.verdict.holds() && kind(&first.verdict) == kind(&replay.verdict);
    // A scheduled run that ends early skips the scenario's measurements, which can fail too.
    let passed_same_events = first.verdict.holds() && first.digest == replay.digest;
    if fails_alike || passed_same_events || is_aborted(runner, first) {
        return Ok(());
    }
    check(runner, case, replay)?;
    Err(format!(
        "{} in the search / {} in each replay (a bug in Tribunal, unless the code under test keeps \
         state between runs)",
        summary(first),
        summary(replay)
    ))
}

fn summary(run: &Outcome) -> String {
    format!("{} with digest {:016x}", run.verdict, run.digest)
}

/// Runs a case again.
///
/// # Errors
/// If a run differs from `first`. The message describes the difference.
pub(crate) fn check(runner: Runner<'_>, case: &AnyCase, first: &Outcome) -> Result<(), String> {
    if !is_repeatable(runner, first) {
        return Ok(());
    }
    let is_cheap = runner.is_heap() && first.steps <= SHORT_STEPS;
    let runs = (0..if is_cheap { REPEATS } else { 1 }).map(|_| runner.judge(case));
    match runs.into_iter().find(|again| !agree(first, again) && !is_aborted(runner, again)) {
        Some(again) => Err(explain(runner, case, first, &again)),
        None => Ok(()),
    }
}

/// Describes why `one` and `other`, two outcomes of a case, differ. Reruns the case with recording
/// until two traces differ.
pub(crate) fn explain(
    runner: Runner<'_>,
    case: &AnyCase,
    one: &Outcome,
    other: &Outcome,
) -> String {
    let runner = runner.with(Purpose::Comparing);
    let first = runner.trace(case);
    for _ in 0..if runner.is_heap() { 100 } else { 10 } {
        let again = runner.trace(case);
        if first.outcome.digest != again.outcome.digest
            && let Some(difference) = first_difference(&first.record, &again.record)
        {
            return difference;
        }
    }
    format!("{} / {}", summary(one), summary(other))
}

fn first_difference(one: &Record, other: &Record) -> Option<String> {
    let at = one.events.iter().zip(&other.events).take_while(|(a, b)| a == b).count();
    let (a, b) = (one.events.get(at), other.events.get(at));
    let both = |detail| (describe(at, a, detail), describe(at, b, detail));
    // Add details until the two texts differ.
    let mut texts = [Detail::Plain, Detail::Cause, Detail::Hash].into_iter().map(both);
    texts.find(|(a, b)| a != b).map(|(a, b)| format!("{a} / {b}"))
}

#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Detail {
    Plain,
    Cause,
    Hash,
}

fn describe(index: usize, event: Option<&TraceEvent>, detail: Detail) -> String {
    let Some(event) = event else { return "the end of the run".to_owned() };
    let TraceEvent { at, node, what, text, peer, origin, nth, incarnation, digest, source, .. } =
        event;
    let mut line =
        format!("event {index}, {:?} on {node}: {what} {text}", Duration::from_nanos(*at));
    line.extend(peer.map(|peer| format!(" (peer {peer})")));
    if detail == Detail::Cause {
        line.extend(origin.map(|origin| format!(", caused by {origin}")));
        line.extend(source.map(|source| format!(", at {source}")));
        line.push_str(&format!(", number {nth}, incarnation {incarnation}"));
    }
    if detail == Detail::Hash {
        line.push_str(&format!(", hashed as {digest:016x} (`Hash` sees more than `Debug` shows)"));
    }
    line
}

#[test]
fn differing_events_always_print_differently() {
    use node::NodeId;
    let event = TraceEvent::new(1, NodeId(0), world::EventKind::Send, "Ping");
    let record = |events: &[TraceEvent]| Record { events: events.to_vec(), ..Record::default() };
    let one = record(std::slice::from_ref(&event));
    for other in [
        record(&[TraceEvent { peer: Some(NodeId(2)), ..event.clone() }]),
        record(&[TraceEvent { origin: Some(world::Origin::Heal), ..event.clone() }]),
        record(&[TraceEvent { nth: 2, ..event.clone() }]),
        record(&[TraceEvent { digest: 8, ..event.clone() }]),
        record(&[]),
    ] {
        let text = first_difference(&one, &other).expect("they differ");
        let (a, b) = text.split_once(" / ").expect("two events");
        assert_ne!(a, b);
    }
    assert_eq!(first_difference(&one, &one), None);
}
