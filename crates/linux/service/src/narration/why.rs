//! Explains why a saved case of a service or a program fails.
//!
//! It runs the case without each of its parts, as for a protocol. But runs are expensive here, so
//! it tries no milder faults, and records only one of the passing runs.

use super::certainty::{Branch, Continuations};
use explorer::Why;
use explorer::subject::{FailingRun, Removal, Wording};
use explorer::trace::parts::{clip, time};
use explorer::why::Nearest;
use world::{Edge, EventKind, Fault, Origin, Place, TraceEvent};

/// A timed fault at most this many nanoseconds after a machine's action counts as aimed at it.
const AT_ONCE: u64 = 20_000;
/// The most characters of the data that an action sends or writes.
const ACTION_WIDTH: usize = 100;

/// Explains a failing run. `is_slow` says whether its case runs programs.
pub(crate) fn explain(run: FailingRun<'_>, branch: Branch<'_>, is_slow: bool) -> Why {
    let mut removals = run.removals(&ServiceWording);
    let nearest = nearest(&run, &removals);

    removals.sort_by_key(|removal| removal.start.unwrap_or(usize::MAX));
    let parts = removals.into_iter().map(|removal| removal.part).collect();

    let (futures, turning) = Continuations::new(&run, branch, is_slow).bisect();

    let FailingRun { anomaly, events, names, .. } = run;
    Why { anomaly, parts, nearest, futures, turning, events, names }
}

/// Records the passing run that probably matches the failing run for longest, preferring one that
/// keeps all calls. A run diverges soon after the removed part would have started, so the removal
/// that starts latest is chosen.
fn nearest(run: &FailingRun<'_>, removals: &[Removal]) -> Option<Nearest> {
    let passing = removals.iter().filter_map(|removal| removal.passing.as_ref().zip(Some(removal)));
    let (variant, _) =
        passing.max_by_key(|(variant, removal)| (variant.keeps_calls, removal.start))?;
    Some(run.compare(variant))
}

struct ServiceWording;

impl Wording for ServiceWording {
    /// Prefers the event's text, because a client program chooses its operation only during the
    /// run.
    fn operation(&self, planned: String, start: Option<&TraceEvent>) -> String {
        start.map_or(planned, |event| event.text.clone())
    }

    fn fault(&self, run: &FailingRun<'_>, fault: &Fault) -> String {
        // The first event of a service fault says which connection or lookup it has hit.
        let is_own = |event: &&TraceEvent| event.origin == Some(Origin::Fault(fault.id));
        if fault.is_service_only() {
            return match run.events.iter().find(is_own) {
                Some(event) => format!("{}: {}", time(event.at), event.text),
                None => run.describe(&fault.kind),
            };
        }

        let what = match (&fault.place, run.injection_of(fault)) {
            (Place::Call(_), _) | (_, None) => run.describe(&fault.kind),
            (place, Some(index)) => describe_injection(run, place, index),
        };
        run.locate(fault, &what)
    }
}

/// Describes the fault at the event `index`, with the message or the system call that it hits.
fn describe_injection(run: &FailingRun<'_>, place: &Place, index: usize) -> String {
    let fault = &run.events[index];
    let relation = match place {
        Place::Message(_) => return format!("{}{}", fault.text, receiver(run, fault)),
        Place::Effect { edge: Edge::During, .. } => "during or after",
        _ => "after",
    };

    // An action from before the latest call has nothing to do with the fault.
    let in_call =
        run.events[..index].iter().rev().take_while(|event| event.what != EventKind::Invoke);
    let is_timed = matches!(place, Place::At(_));
    let action = in_call
        .filter(|event| event.node == fault.node && (!is_timed || event.at + AT_ONCE >= fault.at))
        .find_map(|event| describe_action(run, event));

    match action {
        Some(action) => format!("{}, {relation} {action}", fault.text),
        None => fault.text.clone(),
    }
}

/// Describes an event, if it is a system call at which a fault can be placed.
fn describe_action(run: &FailingRun<'_>, event: &TraceEvent) -> Option<String> {
    let verb = match event.what {
        EventKind::Send | EventKind::Reply => "sending ",
        EventKind::Persist => "writing ",
        EventKind::Force => "syncing ",
        EventKind::Mark if !event.is_log() => "",
        _ => return None,
    };

    let data = clip(event.text_without_site(), ACTION_WIDTH);
    let at = event.site.as_ref().map_or_default(|line| format!(" at {line}"));
    Some(format!("{verb}{data}{}{at}", receiver(run, event)))
}

/// Returns " to" and the receiver of an event's message, or nothing if it has none.
fn receiver(run: &FailingRun<'_>, event: &TraceEvent) -> String {
    event.peer.map_or_default(|peer| format!(" to {}", run.name(peer)))
}
