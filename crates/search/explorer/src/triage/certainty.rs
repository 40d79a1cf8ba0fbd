//! Finds the moment from which a failure on the simulated kernel is certain, and names the fault
//! and the call that lead up to it.
//!
//! Such runs are too expensive for the statistics of [`explain`](super::explain), so this tries the
//! moment of the last fault, and bisects if that is wrong. A failure counts as certain if every
//! continuation without further faults has it.

use crate::case::erased::AnyCase;
use crate::case::runner::Runner;
use crate::case::text::for_engine;
use crate::report::story::clip;
use crate::report::why::{Futures, Turning, last_fault};
use checkers::Anomaly;
use std::cell::RefCell;
use std::collections::BTreeMap;
use world::{Edge, EventKind, Place, TraceEvent};

/// The number of continuations from each branch point, and their number if runs are slow.
const CONTINUATIONS: u32 = 8;
const FEW_CONTINUATIONS: u32 = 4;

/// A fault that follows a machine's action this soon was placed at it, in nanoseconds.
const AT_ONCE: u64 = 20_000;

/// Returns the branch points that were tried, and the two between which the failure becomes
/// certain. There are none if it is certain from the start.
pub(super) fn bisect(
    runner: Runner<'_>,
    case: &AnyCase,
    anomaly: &Anomaly,
    events: &[TraceEvent],
) -> (Vec<Futures>, Option<Turning>) {
    let (Some(engine), Ok(text)) = (runner.engine(), for_engine(runner.scenario(), case)) else {
        return (Vec::new(), None);
    };
    // A run can branch only between two different times.
    let mut times: Vec<u64> =
        [0].into_iter().chain(events.iter().map(|event| event.at + 1)).collect();
    times.dedup();
    let run = |step: usize, seed: u32| {
        let verdict =
            engine.branch(&text, times[step], node::mix(case.seed.0, seed.into())).verdict;
        verdict.anomaly().is_some_and(|other| other.signature() == anomaly.signature())
    };
    let known = RefCell::new(BTreeMap::new());
    let fails =
        |step, seed| *known.borrow_mut().entry((step, seed)).or_insert_with(|| run(step, seed));
    let is_slow = runner.scenario().has_slow_runs();
    let count = if is_slow { FEW_CONTINUATIONS } else { CONTINUATIONS };
    let first_pass = |step| (0..count).find(|seed| !fails(step, *seed));
    let measure = |step: usize| {
        let tried = first_pass(step).filter(|_| is_slow).map_or(count, |seed| seed + 1);
        Futures {
            step: step as u64,
            events: events.partition_point(|event| event.at < times[step]),
            failed: (0..tried).filter(|seed| fails(step, *seed)).count() as u32,
            tried,
        }
    };
    let guess = last_fault(events).map(|fault| times.partition_point(|at| *at <= fault.at));
    // The later point comes second, because it can continue from the snapshot of the earlier one.
    // A reset is armed before its own event, so it is certain one step sooner.
    let mut guesses =
        guess.into_iter().flat_map(|step| [1, 0, 2].map(|back| step.saturating_sub(back)));
    let (mut open, mut certain) = (0, times.len() - 1);
    while certain - open > 1 {
        let guess = guesses.find(|step| (open + 1..certain).contains(step));
        let step = guess.unwrap_or(open.midpoint(certain));
        *if first_pass(step).is_none() { &mut certain } else { &mut open } = step;
    }
    let (before, after) = (measure(open), measure(certain));
    let is_turning = before.failed < before.tried && after.failed == after.tried;
    (vec![before, after], is_turning.then_some(Turning { before, after }))
}

/// Describes the fault at `events[index]`, with the system call or the message that it hits.
pub(super) fn describe_fault(
    place: &Place,
    events: &[TraceEvent],
    index: usize,
    names: &[String],
) -> String {
    let (fault, earlier) = (&events[index], &events[..index]);
    let name = |node: node::NodeId| names.get(node.index()).map_or("", String::as_str);
    let peer = |event: &TraceEvent| event.peer.map(|peer| format!(" to {}", name(peer)));
    let action = |event: &TraceEvent| {
        let verb = match event.what {
            EventKind::Send | EventKind::Reply => "sending ",
            EventKind::Persist => "writing ",
            EventKind::Force => "syncing ",
            EventKind::Mark if !event.is_log() => "",
            _ => return None,
        };
        let (what, line) = event.text.rsplit_once(" · ").unwrap_or((&event.text, ""));
        let line = if line.is_empty() { String::new() } else { format!(" at {line}") };
        let what = clip(what, 100);
        Some(format!("{verb}{what}{}{line}", peer(event).unwrap_or_default()))
    };
    let own = earlier.iter().rev().take_while(|event| event.what != EventKind::Invoke);
    let is_near =
        |event: &TraceEvent| !matches!(place, Place::At(_)) || event.at + AT_ONCE >= fault.at;
    match (place, own.filter(|event| event.node == fault.node && is_near(event)).find_map(action)) {
        (Place::Message(_), _) => format!("{}{}", fault.text, peer(fault).unwrap_or_default()),
        (Place::Effect { edge: Edge::During, .. }, Some(action)) => {
            format!("{}, during or after {action}", fault.text)
        }
        (Place::Effect { .. } | Place::At(_), Some(action)) => {
            format!("{}, after {action}", fault.text)
        }
        _ => fault.text.clone(),
    }
}
